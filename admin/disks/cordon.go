package disks

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

const cordonSetting = "cordoned.log.dirs"

// Cordon keeps new replicas off a disk, or admits them again. The broker has applied it when Cordon returns.
func (m Mover) Cordon(ctx context.Context, dir string, cordoned bool) error {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	dir = path.Clean(dir)
	same := func(entry string) bool { return names(entry, dir) || names(dir, path.Clean(entry)) }
	entries, err := m.cordons(ctx)
	if err != nil || slices.ContainsFunc(entries, same) == cordoned || cordoned && slices.Contains(entries, "*") {
		return err
	}
	if entries = slices.DeleteFunc(entries, same); cordoned {
		entries = append(entries, dir)
	}
	if err := m.setCordons(ctx, entries); err != nil || cordoned {
		return err
	}
	if entries, err = m.cordons(ctx); slices.ContainsFunc(entries, same) {
		return fmt.Errorf("%s is cordoned in the static configuration of broker %d: remove it from %s there", dir, m.ID, cordonSetting)
	}
	return err
}

func (m Mover) cordons(ctx context.Context) (entries []string, err error) {
	request := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(m.ID), ConfigNames: []string{cordonSetting}}}}
	response, err := request.RequestWith(ctx, m.Broker)
	for i := 0; err == nil && i < len(response.Resources); i++ {
		r := &response.Resources[i]
		if err = withMessage(r.ErrorCode, r.ErrorMessage); len(r.Configs) > 0 && r.Configs[0].Value != nil {
			entries = meta.ParseConfigList(*r.Configs[0].Value)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s of broker %d: %w", cordonSetting, m.ID, err)
	}
	return entries, nil
}

func (m Mover) setCordons(ctx context.Context, entries []string) error {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: cordonSetting, Op: kmsg.IncrementalAlterConfigOpDelete}
	if len(entries) > 0 {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpSet, new(strings.Join(entries, ","))
	}
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(m.ID), Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}}
	response, err := request.RequestWith(ctx, m.Broker)
	for i := 0; err == nil && i < len(response.Resources); i++ {
		err = withMessage(response.Resources[i].ErrorCode, response.Resources[i].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("changing %s of broker %d: %w", cordonSetting, m.ID, err)
	}
	return nil
}

func withMessage(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%s: %w", *message, err)
	}
	return err
}
