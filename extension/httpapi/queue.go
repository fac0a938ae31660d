package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"ringlog/extension"
)

const queuePath = "/v1/queues/{group}/topics/{topic}"

// jobResult is the result of an acknowledgement, or a job that could not be read.
type jobResult struct {
	Receipt string `json:"receipt"`
	*position
	Error *errorDetail `json:"error,omitempty"`
}

func resultOf(receipt string, at *position, err error) jobResult {
	result := jobResult{Receipt: receipt, position: at}
	if err != nil {
		body, _ := describeError(err)
		result.Error = &body.Error
	}
	return result
}

func (x *exchange) fetchJobs() error {
	r, err := x.parseReading("earliest")
	if err != nil {
		return err
	}
	if x.r.ContentLength != 0 {
		if _, err := decodeBody[struct{}](x); err != nil {
			_, cause := describeError(err)
			return fail(cause.Code, "%s; a fetch takes its parameters in the query", cause.Message)
		}
	}
	x.w.Header().Set("Content-Type", jsonType+withCharset)
	e, separator, unreadable := encoder{write: x.write, binary: r.binary}, "", []jobResult{}
	e.raw(`{"jobs":[`) // stays in the buffer until there is a job
	request := extension.JobRequest{Group: x.r.PathValue("group"), Topic: r.Topic, JobsMax: cmp.Or(r.RecordsMax, 1), Wait: r.Wait, StartAtEnd: r.startAtEnd}
	var unsent []extension.Acknowledgement
	err = x.session.FetchJobs(x.ctx, request, func(job extension.Job) error {
		unsent = append(unsent, extension.Acknowledgement{Receipt: job.Receipt, Outcome: extension.Postpone})
		if job.Err != nil { // listed apart, so that no worker accepts it as an empty job
			unreadable = append(unreadable, resultOf(job.Receipt, &position{job.Partition, job.Offset}, job.Err))
			return nil
		}
		e.members(fmt.Sprintf(`%s{"receipt":%q,"delivery_count":%d,"lock_ms":%d,"partition":%d,`,
			separator, job.Receipt, job.DeliveryCount, job.Lock.Milliseconds(), job.Partition), &job.Record, "}")
		separator = ","
		return e.err
	})
	if err == nil {
		list, _ := json.Marshal(unreadable) // has only strings and integers
		e.raw(`],"unreadable":` + string(list) + "}\n")
		err = e.flush()
	}
	if err != nil && len(unsent) > 0 { // no worker can begin a job of an incomplete response
		_, _ = x.session.Acknowledge(context.WithoutCancel(x.ctx), request.Group, request.Topic, unsent...) // otherwise the locks expire
	}
	return err
}

// jobsMax is the limit of extension.Queues.
const jobsMax = 1000

// jobList counts its entries before it decodes them, since each takes far more memory than its shortest JSON.
type jobList[Job any] []Job

// UnmarshalJSON implements json.Unmarshaler.
func (l *jobList[Job]) UnmarshalJSON(text []byte) error {
	var entries []struct{}
	if json.Unmarshal(text, &entries) != nil {
		return invalid("jobs must be an array of objects")
	}
	if len(entries) > jobsMax {
		return fail(extension.ErrTooLarge, "a request takes at most %d jobs", jobsMax)
	}
	return strictDecoder(text).Decode((*[]Job)(l))
}

// decodeJobs reads the body of a renewal or an acknowledgement.
func decodeJobs[Job any](x *exchange) ([]Job, error) {
	request, err := decodeBody[struct {
		Jobs jobList[Job] `json:"jobs"`
	}](x)
	if err == nil && len(request.Jobs) == 0 {
		err = invalid("the body has no jobs")
	}
	return request.Jobs, err
}

func (x *exchange) renewJobs() error {
	jobs, err := decodeJobs[struct {
		Receipt string `json:"receipt"`
	}](x)
	if err != nil {
		return err
	}
	acks := make([]extension.Acknowledgement, len(jobs))
	for i, job := range jobs {
		acks[i] = extension.Acknowledgement{Receipt: job.Receipt, Outcome: extension.Renew}
	}
	return x.settle(acks)
}

var outcomes = map[string]extension.Outcome{"accept": extension.Accept, "release": extension.Release, "reject": extension.Reject, "postpone": extension.Postpone}

func (x *exchange) acknowledgeJobs() error {
	jobs, err := decodeJobs[struct {
		Receipt     string `json:"receipt"`
		Outcome     string `json:"outcome"`
		DelayMillis int32  `json:"delay_ms"`
		Reason      string `json:"reason"`
	}](x)
	if err != nil {
		return err
	}
	acks := make([]extension.Acknowledgement, len(jobs))
	for i, job := range jobs {
		if outcomes[job.Outcome] == 0 {
			return invalid("entry %d of jobs needs an outcome of accept, postpone, release or reject, not %.64q", i, job.Outcome)
		}
		acks[i] = extension.Acknowledgement{Receipt: job.Receipt, Outcome: outcomes[job.Outcome], Delay: time.Duration(job.DelayMillis) * time.Millisecond, Reason: job.Reason}
	}
	return x.settle(acks)
}

// settle responds with the status of the first job that failed.
func (x *exchange) settle(acks []extension.Acknowledgement) error {
	results, err := x.session.Acknowledge(x.ctx, x.r.PathValue("group"), x.r.PathValue("topic"), acks...)
	for i, result := range results {
		x.settled, err = append(x.settled, resultOf(acks[i].Receipt, nil, result)), cmp.Or(err, result)
	}
	if err != nil {
		return err
	}
	return respond(x, http.StatusOK, map[string][]jobResult{"jobs": x.settled})
}
