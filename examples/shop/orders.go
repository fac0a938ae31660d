package main

import (
	"fmt"
	"io"
	"net/http"

	"ringlog/client"
)

// orderAPI takes orders. The body of a request is the customer's email address.
func orderAPI(producer *client.Producer) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		email, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1024))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		order := client.Record{Topic: "orders", Key: []byte(r.PathValue("id")), Value: email}
		stored, err := producer.Produce(r.Context(), order)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "stored in partition %d at offset %d\n", stored.Partition, stored.Offset)
	})
	return mux
}
