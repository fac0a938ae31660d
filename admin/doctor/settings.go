package doctor

// SettingProblem is a setting with which a broker starts, but which does not do what it seems to.
type SettingProblem struct {
	Setting     string `json:"setting"`
	Problem     string `json:"problem"`
	Consequence string `json:"consequence"`
	Remedy      string `json:"remedy"`
	// Severe says that access, durability, placement or availability are not as configured.
	Severe bool `json:"severe"`
}

func examineSettings(f *Facts, l *list) {
	for _, p := range f.Settings {
		report := l.warn
		if p.Severe {
			report = l.fail
		}
		report("setting", p.Setting+": "+p.Problem, p.Consequence, p.Remedy)
	}
}

func examineStartup(f *Facts, l *list) {
	why := "ringlog serve does not start with these settings"
	if f.Directory.Holder != "" {
		why = "the running node would not restart with these settings"
	}
	for _, fault := range f.StartupFaults {
		l.fail("startup", fault, why, "if the node has other settings, pass them to doctor (--config); otherwise correct what the error names")
	}
}
