package consoletest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const noChromium = "chromium is not installed; `make tools` installs it on Debian, where these tests run"

// unusedFeatures of Chromium each cost a process or a frame per page, or load a page of the browser's own interface.
const unusedFeatures = "RenderDocument,BackForwardCache,SpareRendererForSitePerProcess,ProactivelySwapBrowsingInstance,OptimizationHints," +
	"WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,InitialWebUI,WebUIReloadButton,PreloadTopChromeWebUI"

// browser drives one tab of headless Chromium through the DevTools protocol, on a pair of pipes.
// A console message of level error, an uncaught exception or a CSP violation fails the test.
type browser struct {
	t        testing.TB
	commands *os.File
	output   *os.File
	reader   *bufio.Reader
	session  string
	lastID   int
	width    int
	// tolerated is part of the one error message that the test expects, if any.
	tolerated string
}

type object = map[string]any

// startBrowser first passes the directory of the new profile, which is also the browser's home, to each of prepare.
func startBrowser(t testing.TB, prepare ...func(profile string)) *browser {
	ringlogtest.ProcessTest(t) // before Chromium starts in vain
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip(noChromium)
	}
	theirInput, commands, err := os.Pipe()
	must(t, err)
	output, theirOutput, err := os.Pipe()
	must(t, err)
	profile, err := os.MkdirTemp("", "ringlog-chromium-")
	must(t, err)
	for _, step := range prepare {
		step(profile)
	}
	command := exec.Command(path, "--headless", "--remote-debugging-pipe", "--no-sandbox", "--no-zygote", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-extensions", "--disable-crash-reporter", "--no-proxy-server", "--hide-scrollbars",
		"--disable-features="+unusedFeatures,
		"--host-resolver-rules=MAP proxy.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-startup-window", "--user-data-dir="+profile)
	// The quick run uses one process and a hidden target, which lays pages out and runs their scripts but has no window to paint.
	hidden := !testenv.Soak() && *screenshots == ""
	if hidden {
		command.Args = append(command.Args, "--single-process")
	}
	command.ExtraFiles, command.Env = []*os.File{theirInput, theirOutput}, append(os.Environ(), "HOME="+profile, "TMPDIR="+profile)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, command.Start())
	theirInput.Close()
	theirOutput.Close()
	t.Cleanup(func() {
		_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
		_ = command.Wait()
		commands.Close()
		output.Close()
		_ = os.RemoveAll(profile)
	})
	b := &browser{t: t, commands: commands, output: output, reader: bufio.NewReader(output)}
	var target struct{ TargetID, SessionID string }
	must(t, b.call("Target.createTarget", object{"url": "about:blank"}, &target))
	if hidden { // Chromium needs an ordinary tab first
		must(t, b.call("Target.createTarget", object{"url": "about:blank", "hidden": true, "background": true}, &target))
	}
	must(t, b.call("Target.attachToTarget", object{"targetId": target.TargetID, "flatten": true}, &target))
	b.session = target.SessionID
	for _, method := range []string{"Runtime.enable", "Log.enable", "Page.enable"} {
		b.do(method, object{})
	}
	b.resize(1440, 900)
	return b
}

func (b *browser) call(method string, parameters object, result any) error {
	b.lastID++
	message := object{"id": b.lastID, "method": method, "params": parameters}
	if b.session != "" {
		message["sessionId"] = b.session
	}
	encoded, err := json.Marshal(message)
	must(b.t, err)
	_, err = b.commands.Write(append(encoded, 0))
	must(b.t, err)
	must(b.t, b.output.SetReadDeadline(time.Now().Add(devcluster.Timeout)))
	for {
		line, err := b.reader.ReadBytes(0)
		must(b.t, err)
		var received struct {
			ID                    int
			Method                string
			Params, Result, Error json.RawMessage
		}
		must(b.t, json.Unmarshal(line[:len(line)-1], &received))
		switch {
		case received.ID != b.lastID:
			b.judge(received.Method, string(received.Params))
		case received.Error != nil:
			return fmt.Errorf("%s: %s", method, received.Error)
		case result == nil:
			return nil
		default:
			return json.Unmarshal(received.Result, result)
		}
	}
}

func (b *browser) judge(event, details string) {
	failed := event == "Runtime.exceptionThrown" || event == "Runtime.consoleAPICalled" || event == "Page.javascriptDialogOpening" ||
		event == "Log.entryAdded" && (strings.Contains(details, `"level":"error"`) || strings.Contains(details, `"source":"security"`))
	busy := strings.Contains(details, "status of 503") // a timeout on a busy machine, which visit retries
	if failed && !busy && (b.tolerated == "" || !strings.Contains(details, b.tolerated)) {
		b.t.Errorf("%s: %.600s", event, details)
	}
}

func (b *browser) do(method string, parameters object) {
	b.t.Helper()
	must(b.t, b.call(method, parameters, nil))
}

func (b *browser) resize(width, height int) {
	b.width = width
	b.do("Emulation.setDeviceMetricsOverride", object{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false})
}

// evaluate returns the value of a script's last expression as text.
func (b *browser) evaluate(script string) (string, error) {
	var response struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := b.call("Runtime.evaluate", object{"expression": script, "returnByValue": true}, &response)
	if response.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %.400s", script, response.ExceptionDetails)
	}
	return fmt.Sprint(response.Result.Value), err
}

func (b *browser) value(script string) string {
	b.t.Helper()
	value, err := b.evaluate(script)
	must(b.t, err)
	return value
}

// await polls until a condition holds in a loaded page.
func (b *browser) await(condition string) {
	b.t.Helper()
	must(b.t, devcluster.Await(b.t.Context(), condition, func(context.Context) error {
		value, err := b.evaluate("document.readyState === 'complete' && (" + condition + ") || location.href + ': ' + document.body.innerText.slice(0, 1500)")
		if err == nil && value != "true" {
			err = fmt.Errorf("at %s", value)
		}
		return err
	}))
}

// navigate runs a script that leaves the page, and waits for the next one.
func (b *browser) navigate(script string) {
	b.t.Helper()
	b.value("window.left = true; setTimeout(() => {" + script + "})")
	b.await("!window.left")
}

func quoted(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func (b *browser) open(address string) {
	b.t.Helper()
	b.navigate("location.assign(" + quoted(address) + ")")
}

// click follows the link or button with a text.
func (b *browser) click(text string) {
	b.t.Helper()
	b.value("window.target = [...document.querySelectorAll('main button, main a, .side button')].findLast(e => e.innerText === " + quoted(text) + "); target.tagName")
	b.navigate("target.click()")
}

// fill types into fields, by pairs of name and text.
func (b *browser) fill(pairs ...string) {
	b.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		b.value(fmt.Sprintf("{ const e = document.querySelector('main [name=%s]'); e.value = %s; e.dispatchEvent(new Event('input', {bubbles: true})) }", pairs[i], quoted(pairs[i+1])))
	}
}

func (b *browser) press(keys ...string) {
	for _, key := range keys {
		b.do("Input.dispatchKeyEvent", object{"type": "rawKeyDown", "key": key})
	}
}

func showing(texts []string) string {
	return quoted(append([]string{}, texts...)) + ".every(text => document.body.innerText.includes(text))"
}

// expect waits until the page shows the texts.
func (b *browser) expect(texts ...string) {
	b.t.Helper()
	b.await(showing(texts))
}

// visit reloads a page until it shows the texts, since figures arrive with the brokers' samples.
func (b *browser) visit(address string, texts ...string) {
	b.t.Helper()
	awaitSlowly(b.t, fmt.Sprintf("%q at %s", texts, address), func() error {
		if b.open(address); b.value(showing(texts)) != "true" {
			return fmt.Errorf("the page shows %s", b.value("document.body.innerText.slice(0, 2500)"))
		}
		return nil
	})
}

func (b *browser) screenshot(path string) {
	var shot struct{ Data []byte }
	must(b.t, b.call("Page.captureScreenshot", object{}, &shot))
	must(b.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(b.t, os.WriteFile(path, shot.Data, 0o644))
}
