package console

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"ringlog/meta"
)

// precheck explains and audits a denial before an operation starts. The broker that carries it out audits a permission.
func (r *request) precheck(op meta.Operation, resource meta.ACLResource, name string) error {
	if r.Allows(op, resource, name) {
		return nil
	}
	return r.require(op, resource, name)
}

func (r *request) precheckCluster(op meta.Operation) error {
	return r.precheck(op, meta.ACLCluster, meta.ClusterResourceName)
}

// altersCluster prepares a task that needs Alter on the cluster.
func altersCluster(prepare func(*request) (*task, error)) preparation {
	return func(_ *Console, r *request) (*task, error) {
		if err := r.precheckCluster(meta.OpAlter); err != nil {
			return nil, err
		}
		return prepare(r)
	}
}

// confirmLoss requires that the user has typed a word.
func (r *request) confirmLoss(word, loss string) error {
	if r.text("confirm") != word {
		return invalid("%s: enter %q to confirm", loss, printable(word))
	}
	return nil
}

// items splits a parameter at commas and blanks.
func (r *request) items(name string) []string {
	return strings.Fields(strings.ReplaceAll(r.text(name), ",", " "))
}

func (r *request) commaList(name string) string { return strings.Join(r.items(name), ",") }

// numbers returns a list of different brokers or partitions.
func (r *request) numbers(name string) (numbers []int32, _ error) {
	for _, item := range r.items(name) {
		number, err := strconv.ParseUint(item, 10, 31)
		if err != nil {
			return nil, invalid("%s must list whole numbers, not %.40q", name, item)
		}
		numbers = append(numbers, int32(number))
	}
	if len(slices.Compact(slices.Sorted(slices.Values(numbers)))) < len(numbers) {
		return nil, invalid("%s lists a number twice", name)
	}
	return numbers, nil
}

// requiredNumber returns one broker or partition.
func (r *request) requiredNumber(name string) (int32, error) {
	number, err := r.integer(name, -1, 0, math.MaxInt32)
	if number < 0 {
		err = invalid("%s is required", name)
	}
	return int32(number), err
}
