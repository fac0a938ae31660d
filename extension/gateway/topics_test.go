package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker/brokertest"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/meta"
)

func startGateway(t *testing.T) (*Gateway, *brokertest.Controller) {
	controller := brokertest.NewController()
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Controller: controller})
	g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler), AutoCreateTopics: true, DeleteTopics: true})
	t.Cleanup(g.Close)
	return g, controller
}

// anonymousOperator returns the operator of a request to a port without login.
func anonymousOperator(t *testing.T, g *Gateway, exposed bool) (o *Operator) {
	authority, _ := security.Settings{}.NewAuthority()
	authority.Image = g.Broker.Image
	port, err := security.Settings{}.NewListener(authority, g.Logger, "PLAINTEXT", "ADMIN")
	if err != nil {
		t.Fatal(err)
	}
	web := security.NewWeb(security.WebOptions{Port: port, Ready: func() bool { return true }, Exposed: exposed})
	web.Require(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { o = g.Operator(security.CallerOf(r.Context())) }), nil).
		ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	return o
}

func TestAppendReportsWhyItsTopicWasNotCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, controller := startGateway(t)
		expect := func(topic string, code extension.Code, text string) {
			t.Helper()
			if _, err := g.Local().Append(t.Context(), topic, 0, extension.Record{}); !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v, want %s with %q", topic, err, code, text)
			}
		}
		expect("__cluster_metadata", extension.ErrInvalid, "reserved")
		expect(meta.OffsetsTopic, extension.ErrInvalid, "broker alone")
		controller.Fail(errors.New("no quorum"))
		expect("t", extension.ErrUnavailable, "no quorum")
		g.AutoCreateTopics = false
		expect(meta.OffsetsTopic, extension.ErrNotFound, "does not exist")
	})
}

func TestOperatorKeepsTheCauseOfATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, controller := startGateway(t)
		brokertest.CreateTopic(t, g.Broker, "t", 1, nil)
		g.Broker.Peers().Send = func(context.Context, int32, string, []byte) ([]byte, error) { return nil, errors.ErrUnsupported } // a cluster retries
		controller.Fail(errors.New("no quorum"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := anonymousOperator(t, g, false).Produce(ctx, "t", 0, extension.Record{}); !errors.Is(err, extension.ErrUnavailable) || !strings.Contains(err.Error(), "no quorum") {
			t.Errorf("got %v", err)
		}
	})
}

func TestOperatorRejectsChangesToATopic(t *testing.T) {
	g, _ := startGateway(t)
	brokertest.CreateTopic(t, g.Broker, "t", 1, nil)
	settings := []meta.ConfigChange{{Name: "retention.ms", Op: meta.ConfigSet, Value: "1"}}
	for _, row := range []struct {
		topic    string
		readOnly bool
		want     extension.Code
	}{{"t", true, extension.ErrDenied}, {"missing", true, extension.ErrDenied}, {"missing", false, extension.ErrNotFound}, {"no name", false, extension.ErrNotFound}} {
		o, ctx := anonymousOperator(t, g, row.readOnly), t.Context()
		_, produce := o.Produce(ctx, row.topic, 0, extension.Record{})
		_, grow := o.AlterTopic(ctx, row.topic, 2, nil)
		_, configure := o.AlterTopic(ctx, row.topic, 0, settings)
		for change, err := range map[string]error{"produce": produce, "grow": grow, "configure": configure, "delete": o.DeleteTopic(ctx, row.topic)} {
			if !errors.Is(err, row.want) {
				t.Errorf("%+v, %s: %v", row, change, err)
			}
		}
	}
}
