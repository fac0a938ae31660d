package server

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"ringlog/extension/httpapi"
	"ringlog/internal/auth/jaas"
)

const (
	clientAuthSetting = "ssl.client.auth"
	// bitnamiUsers lists users that the scripts of Bitnami's image create.
	bitnamiUsers = "KAFKA_CLIENT_USERS"
)

// SettingWarning is about a setting with which the broker starts, but which does not do what it seems to.
// It never contains a secret.
type SettingWarning struct {
	// Setting is the name of the setting or of the environment variable.
	Setting string
	// Problem says what is wrong, Consequence what the broker does, and Remedy what the operator can do.
	Problem, Consequence, Remedy string
	// Severe says that access, durability, placement or availability are not as configured.
	Severe bool
}

// Warnings returns what startup would warn about. Defaults must be filled in; for an invalid
// configuration it returns nil. ctx bounds the lookup of host names.
func (c *Config) Warnings(ctx context.Context) []SettingWarning {
	r, err := c.resolve()
	if err != nil {
		return nil
	}
	return append(r.warnings(ctx), r.notes.variableWarnings()...)
}

func (r *resolved) warnings(ctx context.Context) []SettingWarning {
	_, unknownHosts := lookUpAddressLimits(ctx, r.value(addressLimitsSetting))
	all := slices.Concat(slices.Collect(maps.Values(r.notes.values)), r.ignoredWarnings(), r.loginWarnings(), r.adminWarnings(), r.directoryWarnings(), r.controllerWarnings(), unknownHosts)
	for name, consequence := range r.security.PlaceholderPasswords() {
		all = append(all, SettingWarning{name, "a password contains a placeholder", consequence, "resolve it, or choose a password without ${...}", true})
	}
	if r.ignoresClientAuth() {
		all = append(all, SettingWarning{clientAuthSetting, "as in Kafka, SASL_SSL listeners ignore this setting without a listener prefix",
			"it makes no client present a certificate", "set " + listenerPrefix + "NAME." + clientAuthSetting + " instead, or remove the setting", true})
	}
	all = append(all, r.kerberosWarnings()...)
	if r.security.HasWeakTokenKey() {
		all = append(all, SettingWarning{Setting: "delegation.token.secret.key", Problem: "the key is shorter than 32 bytes or repetitive",
			Consequence: "the holder of a token can guess the key offline, and then needs only the id of another token to log in with it",
			Remedy:      "use the output of openssl rand -base64 32, and create the tokens again"})
	}
	if r.pinned && r.isController() {
		all = append(all, SettingWarning{Setting: affinitySetting, Problem: "a dedicated controller has no shards or event loops",
			Consequence: "no thread is pinned", Remedy: "remove the setting; taskset or a cpuset confines the whole process"})
	}
	if !r.boolean("log.cleaner.enable") {
		all = append(all, SettingWarning{Setting: "log.cleaner.enable", Problem: "compaction is off",
			Consequence: "compacted topics, including those for offsets and transactions, grow without limit", Remedy: "remove the setting"})
	}
	all = slices.Concat(all, r.hostWarnings(), r.listenerWarnings(), r.batchLimitWarnings(), r.volumeWarnings(), r.closedPortWarnings(), r.protocolMapWarnings(),
		r.weakeningWarnings(), r.loopbackNameWarnings(ctx, net.DefaultResolver))
	slices.SortStableFunc(all, func(a, b SettingWarning) int { return strings.Compare(a.Setting, b.Setting) })
	return all
}

func (s *Server) logWarnings(ctx context.Context) { s.logSettingWarnings(s.config.warnings(ctx)) }

func (s *Server) logSettingWarnings(warnings []SettingWarning) {
	for _, w := range warnings {
		s.config.Logger.Warn("a setting needs attention", "setting", w.Setting, "problem", w.Problem, "consequence", w.Consequence, "remedy", w.Remedy)
	}
}

// ignoredWarnings covers the settings that are accepted without the effect that they ask for.
func (r *resolved) ignoredWarnings() (all []SettingWarning) {
	given := map[string]string{"cordoned.log.dirs": r.Broker["cordoned.log.dirs"]}
	maps.Copy(given, r.notes.ignored)
	for name, value := range given {
		for _, u := range unmetSettings {
			if u.isViolatedBy(r, name, value) {
				all = append(all, SettingWarning{name, "Ringlog cannot honour this setting", u.consequence, u.remedy, true})
			}
		}
		if setting := settingAfterListener(name); setting != "" {
			all = append(all, SettingWarning{name, "this setting cannot be limited to a listener", "it has no effect, as in Kafka", "set " + setting + " instead", true})
		}
	}
	for name := range r.listenerLimits {
		if !r.isController() && !slices.ContainsFunc(r.clientEndpoints(), func(e *listenerConfig) bool { return listenerLimitName(e.name) == name }) {
			all = append(all, SettingWarning{name, "no listener for clients has this name", "the limit applies to no connection", "use a name from listeners, NATIVE or HTTP", true})
		}
	}
	for _, name := range slices.DeleteFunc(r.security.UnusedLifetimes(r.protocols), r.isForBrokers) {
		all = append(all, SettingWarning{Setting: name, Problem: "no listener of this node has this name", Consequence: "the limit applies to no session",
			Remedy: "use a name from listeners, NATIVE or HTTP"})
	}
	return all
}

// closedPortWarnings covers the settings of a port that is off. They do not stop the broker, so that turning a port off
// takes one setting.
func (r *resolved) closedPortWarnings() (all []SettingWarning) {
	warn := func(port, address string, given map[string]bool) {
		for name, isGiven := range given {
			if isGiven && (address == "" || address == "off") {
				all = append(all, SettingWarning{Setting: name, Problem: port + " is off", Consequence: "the setting has no effect", Remedy: "set " + port + ", or remove the setting"})
			}
		}
	}
	warn("admin-addr", r.AdminAddr, map[string]bool{"admin-allow-remote": r.AdminAllowRemote, adminHostsSetting: r.AdminHosts != "", adminPublicURLSetting: r.AdminPublicURL != "",
		adminStrictSetting: r.AdminStrict, adminCertSetting: r.AdminRequireCertificate, adminProxySetting: r.AdminTLSProxy, adminAnyoneSetting: r.AdminAllowAnyone, "profiling": r.Profiling})
	warn(httpAddrSetting, r.HTTP.Addr, map[string]bool{httpapi.HostsSetting: r.HTTP.AllowedHosts != "", httpapi.OriginsSetting: r.HTTP.AllowedOrigins != "",
		httpapi.BodySetting: r.HTTP.BodyBytesMax != 0})
	warn(nativeAddrSetting, r.NativeAddr, map[string]bool{nativeAdvertisedSetting: r.NativeAdvertisedAddr != ""})
	return all
}

// ignoresClientAuth reports whether only SASL_SSL listeners can be meant by ssl.client.auth, as in Bitnami's chart.
func (r *resolved) ignoresClientAuth() bool {
	return slices.Contains(slices.Collect(maps.Values(r.protocols)), "SASL_SSL") && slices.Contains(r.security.Unused(r.protocols), clientAuthSetting)
}

// loginWarnings covers sasl.jaas.config and the JAAS file, if a listener uses SASL.
func (r *resolved) loginWarnings() (all []SettingWarning) {
	var listeners []string
	for _, name := range slices.Sorted(maps.Keys(r.protocols)) {
		if strings.HasPrefix(r.protocols[name], "SASL") && name != peerListener && !r.isControllerListener(name) {
			listeners = append(listeners, name)
		}
	}
	if len(listeners) == 0 {
		return nil
	}
	if slices.Contains(r.notes.unrelated, bitnamiUsers) {
		all = append(all, SettingWarning{bitnamiUsers, "the scripts of Bitnami's image do not run, so these users are not created",
			"they cannot log in with SCRAM until they exist, and with PLAIN only if a JAAS entry lists them",
			"run ringlog user create for each, as a PLAIN user or as ringlog.bootstrap.user, and remove the variable", true})
	}
	if err := r.notes.loginFileErr; err != nil {
		all = append(all, SettingWarning{jaas.FileProperty, fmt.Sprintf("the JAAS file in KAFKA_OPTS cannot be used: %v", err),
			"its users cannot log in", "correct the file or its path", true})
	}
	for name, err := range r.security.MalformedLogins() {
		all = append(all, SettingWarning{name, fmt.Sprintf("Kafka rejects this entry: %v", err),
			"the name=value pairs outside comments apply; // and # hide the rest of a continued line", `write it as MODULE required name="value" ...;`, false})
	}
	for _, listener := range listeners {
		if problem, severe := r.security.LoginFileProblem(r.loginFile, listener); problem != "" {
			all = append(all, SettingWarning{jaas.FileProperty, "listener " + listener + ": " + problem, "some PLAIN users may be unable to log in",
				"list the listener's users in one place", severe})
		}
	}
	return all
}
