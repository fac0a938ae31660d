openapi: 3.1.0
info:
  title: Ringlog HTTP frontend
  version: "1"
  description: Produce and consume over HTTP. Any node of a cluster accepts any request. Responses may gain fields.
security: [{}, {basic: []}, {bearer: []}]
paths:
  /v1/openapi.yaml:
    get:
      operationId: getSpecification
      summary: This document
      responses:
        "200": {description: The document, content: {application/yaml: {}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics:
    get:
      operationId: listTopics
      summary: List the topics that the caller may describe
      responses:
        "200": {description: The sorted names, content: {application/json: {schema: {$ref: "#/components/schemas/Topics"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createTopic
      summary: Create a topic
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/NewTopic"}}}}
      responses:
        "201":
          description: The topic was created
          content: {application/json: {schema: {type: object, required: [name], properties: {name: {type: string}}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics/{topic}:
    get:
      operationId: describeTopic
      summary: Describe a topic's partitions
      parameters: [{$ref: "#/components/parameters/topic"}]
      responses:
        "200": {description: The topic, content: {application/json: {schema: {$ref: "#/components/schemas/Topic"}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics/{topic}/records:
    post:
      operationId: produce
      summary: Append records, partitioned by key as in Kafka
      parameters: [{$ref: "#/components/parameters/topic"}, {$ref: "#/components/parameters/key"}]
      requestBody: {$ref: "#/components/requestBodies/Records"}
      responses:
        "200": {$ref: "#/components/responses/Stored"}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics/{topic}/partitions/{partition}/records:
    post:
      operationId: produceToPartition
      summary: Append records to one partition
      parameters: [{$ref: "#/components/parameters/topic"}, {$ref: "#/components/parameters/partition"}, {$ref: "#/components/parameters/key"}]
      requestBody: {$ref: "#/components/requestBodies/Records"}
      responses:
        "200": {$ref: "#/components/responses/Stored"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: consume
      summary: Read the next records of a partition
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - {name: offset, in: query, schema: {type: string, pattern: "^([0-9]+|earliest|latest)$", default: earliest}}
        - $ref: "#/components/parameters/cursor"
        - {name: max_wait_ms, in: query, description: "How long to wait if there are no records. Without it, a request waits only for open transactions.", schema: {type: integer, minimum: 0, maximum: 300000}}
        - {name: max_bytes, in: query, description: "Size of the records, at most 1 MiB. One record may exceed it.", schema: {type: integer, minimum: 1}}
        - {name: max_records, in: query, schema: {type: integer, minimum: 1}}
      responses:
        "200":
          description: The records, which may be none
          headers:
            Ringlog-Next-Offset: {schema: {type: integer, format: int64}}
            Ringlog-High-Watermark: {schema: {type: integer, format: int64}}
            Ringlog-Next-Cursor: {description: The cursor for the next request, schema: {type: string}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Page"}}
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Record"}}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics/{topic}/partitions/{partition}/records/{offset}:
    get:
      operationId: getValue
      summary: Read the value of one record
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/isolation"
        - {name: offset, in: path, required: true, schema: {type: integer, format: int64, minimum: 0}}
      responses:
        "200": {description: The bytes of the value, content: {application/octet-stream: {}}}
        "204": {description: The record is a tombstone}
        default: {$ref: "#/components/responses/Error"}
  /v1/topics/{topic}/partitions/{partition}/tail:
    get:
      operationId: tail
      summary: Stream a partition as server-sent events
      parameters:
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/partition"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - {name: offset, in: query, schema: {type: string, pattern: "^([0-9]+|earliest|latest)$", default: latest}}
        - $ref: "#/components/parameters/cursor"
        - {name: Last-Event-ID, in: header, description: Resume after the event with this id. Overrides cursor and offset., schema: {type: string}}
      responses:
        "200":
          description: Each event has a Record as its data. With the parameter cursor, its id is the cursor after the record, and otherwise the offset of the record. An event named failure has an Error and ends the stream.
          content: {text/event-stream: {}}
        default: {$ref: "#/components/responses/Error"}
  /v1/groups/{group}/topics/{topic}/offsets:
    get:
      operationId: getOffsets
      summary: Fetch a group's committed offsets
      parameters:
        - $ref: "#/components/parameters/group"
        - $ref: "#/components/parameters/topic"
        - {name: format, in: query, description: "With cursor, each entry has a cursor in place of its offset. A read from that cursor gets status 416 if the log was truncated below it after the commit.", schema: {type: string, enum: [offset, cursor], default: offset}}
      responses:
        "200": {description: The partitions that have an offset, content: {application/json: {schema: {$ref: "#/components/schemas/Commit"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: commitOffsets
      summary: Commit the offsets at which a group without active members continues
      description: An offset past the end of its partition, or a cursor of replaced records, gives status 416, and nothing is committed.
      parameters: [{$ref: "#/components/parameters/group"}, {$ref: "#/components/parameters/topic"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Commit"}}}}
      responses:
        "200": {description: The offsets are durable, content: {application/json: {schema: {$ref: "#/components/schemas/Offsets"}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/queues/{group}/topics/{topic}/fetch:
    post:
      operationId: fetchJobs
      summary: Lock and read jobs of a queue
      parameters:
        - $ref: "#/components/parameters/group"
        - $ref: "#/components/parameters/topic"
        - $ref: "#/components/parameters/encoding"
        - {name: max_wait_ms, in: query, description: How long to wait for the first job, schema: {type: integer, minimum: 0, maximum: 300000, default: 0}}
        - {name: max_records, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1}}
        - {name: start, in: query, description: Where the queue starts if this is its first worker, schema: {type: string, enum: [earliest, latest], default: earliest}}
      responses:
        "200": {description: "The jobs, which may be none", content: {application/json: {schema: {$ref: "#/components/schemas/Jobs"}}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/queues/{group}/topics/{topic}/renew:
    post:
      operationId: renewJobs
      summary: Restart the locks of jobs
      parameters: [{$ref: "#/components/parameters/group"}, {$ref: "#/components/parameters/topic"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [jobs], properties: {jobs: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Renewal"}}}}
      responses:
        "200": {$ref: "#/components/responses/Settled"}
        default: {$ref: "#/components/responses/Error"}
  /v1/queues/{group}/topics/{topic}/acknowledge:
    post:
      operationId: acknowledgeJobs
      summary: Accept, release or reject jobs, durably
      parameters: [{$ref: "#/components/parameters/group"}, {$ref: "#/components/parameters/topic"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [jobs], properties: {jobs: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Acknowledgement"}}}}
      responses:
        "200": {$ref: "#/components/responses/Settled"}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, bearerFormat: JWT}
  parameters:
    topic: {name: topic, in: path, required: true, schema: {type: string}}
    partition: {name: partition, in: path, required: true, schema: {type: integer, minimum: 0}}
    group: {name: group, in: path, required: true, schema: {type: string}}
    key: {name: key, in: query, description: The key for an application/octet-stream body, schema: {type: string}}
    cursor: {name: cursor, in: query, description: "Where to start, in place of offset: earliest, latest, an offset, the next_cursor of a response or the id of an event. For the last two, the status is 416 if the topic has been created again or its log was truncated since.", schema: {type: string}}
    isolation: {name: isolation, in: query, schema: {type: string, enum: [read_committed, read_uncommitted], default: read_committed}}
    encoding:
      name: encoding
      in: query
      description: With text, only keys and values that are not UTF-8 come in _base64 fields. With base64, all do.
      schema: {type: string, enum: [text, base64], default: text}
  requestBodies:
    Records:
      required: true
      description: Up to 10,000 records, optionally compressed with Content-Encoding gzip. A raw body is the value of one record.
      content:
        application/json:
          schema: {type: object, required: [records], properties: {records: {type: array, items: {$ref: "#/components/schemas/NewRecord"}}}}
        application/x-ndjson: {schema: {$ref: "#/components/schemas/NewRecord"}}
        application/octet-stream: {}
  responses:
    Settled:
      description: The request succeeded for every job
      content:
        application/json:
          schema: {type: object, required: [jobs], properties: {jobs: {type: array, items: {$ref: "#/components/schemas/JobResult"}}}}
    Stored:
      description: The records are durable on all in-sync replicas. Their positions are in the order of the request.
      content: {application/json: {schema: {$ref: "#/components/schemas/Offsets"}}}
    Error:
      description: A failure. Statuses 429 and 503 have Retry-After.
      headers:
        Retry-After: {description: Seconds, schema: {type: integer}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    NewRecord:
      type: object
      description: Needs value or value_base64. The output of ringlog consume --json, rpk and kcat is also accepted.
      properties:
        key: {description: As value}
        value: {description: "A string is stored as UTF-8, null as a tombstone, and any other JSON as it was sent"}
        key_base64: {type: [string, "null"], contentEncoding: base64}
        value_base64: {type: [string, "null"], contentEncoding: base64}
        headers: {type: [array, object], items: {$ref: "#/components/schemas/Header"}, additionalProperties: {type: string}}
        timestamp: {type: [integer, string], description: "Milliseconds since 1970, or RFC 3339. The default is now."}
    Record:
      type: object
      required: [offset, timestamp]
      properties:
        offset: {type: integer, format: int64}
        key: {type: [string, "null"]}
        value: {type: [string, "null"]}
        key_base64: {type: [string, "null"], contentEncoding: base64}
        value_base64: {type: [string, "null"], contentEncoding: base64}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
        timestamp: {type: integer, format: int64, description: Milliseconds since 1970}
    Header:
      type: object
      properties:
        key: {type: string}
        value: {type: [string, "null"]}
        key_base64: {type: string, contentEncoding: base64}
        value_base64: {type: [string, "null"], contentEncoding: base64}
    Page:
      type: object
      required: [records, next_offset, start_offset, high_watermark, next_cursor]
      properties:
        records: {type: array, items: {$ref: "#/components/schemas/Record"}}
        next_offset: {type: integer, format: int64, description: The offset for the next request}
        start_offset: {type: integer, format: int64}
        high_watermark: {type: integer, format: int64}
        next_cursor: {type: string, description: The cursor for the next request or a commit}
    Jobs:
      type: object
      required: [jobs, unreadable]
      properties:
        jobs: {type: array, items: {$ref: "#/components/schemas/Job"}}
        unreadable: {type: array, description: Locked jobs whose records could not be read, items: {$ref: "#/components/schemas/JobResult"}}
    Job:
      type: object
      required: [receipt, delivery_count, lock_ms, partition, offset, timestamp]
      properties:
        receipt: {type: string, description: An opaque name of this delivery}
        delivery_count: {type: integer, description: 1 at the first delivery}
        lock_ms: {type: integer, description: How long the fetch and each renewal lock the job}
        partition: {type: integer}
        offset: {type: integer, format: int64}
        key: {type: [string, "null"]}
        value: {type: [string, "null"]}
        key_base64: {type: [string, "null"], contentEncoding: base64}
        value_base64: {type: [string, "null"], contentEncoding: base64}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
        timestamp: {type: integer, format: int64, description: Milliseconds since 1970}
    Renewal:
      type: object
      required: [receipt]
      properties: {receipt: {type: string}}
    Acknowledgement:
      type: object
      required: [receipt, outcome]
      properties:
        receipt: {type: string}
        outcome: {type: string, enum: [accept, release, reject]}
        delay_ms: {type: integer, minimum: 0, maximum: 604800000, description: Replaces the group's back-off in a release unless it is 0}
        reason: {type: string, description: Up to 256 bytes for the dead letter}
    JobResult:
      type: object
      required: [receipt]
      properties:
        receipt: {type: string}
        partition: {type: integer}
        offset: {type: integer, format: int64}
        error: {type: object, required: [code, message], properties: {code: {type: string}, message: {type: string}}}
    Position:
      type: object
      required: [partition, offset]
      properties: {partition: {type: integer}, offset: {type: integer, format: int64}}
    Commit:
      type: object
      required: [offsets]
      properties:
        offsets:
          type: array
          items:
            type: object
            description: Has either a cursor or an offset
            required: [partition]
            properties:
              partition: {type: integer}
              offset: {type: integer, format: int64}
              cursor: {type: string, description: "The next_cursor of a response, the id of an event, or a committed cursor"}
    Offsets:
      type: object
      required: [offsets]
      properties: {offsets: {type: array, items: {$ref: "#/components/schemas/Position"}}}
    Topics:
      type: object
      required: [topics]
      properties: {topics: {type: array, items: {type: string}}}
    NewTopic:
      type: object
      required: [name]
      properties:
        name: {type: string}
        partitions: {type: integer, description: Default num.partitions}
        replication_factor: {type: integer, description: Default default.replication.factor}
        configs: {type: object, additionalProperties: {type: [string, integer, number, boolean]}}
    Topic:
      type: object
      required: [name, partitions]
      properties:
        name: {type: string}
        partitions:
          type: array
          items:
            type: object
            required: [partition, leader, replicas, in_sync]
            properties:
              partition: {type: integer}
              leader: {type: integer, description: "A broker id, or -1"}
              replicas: {type: array, items: {type: integer}}
              in_sync: {type: array, items: {type: integer}}
    Error:
      type: object
      required: [error]
      properties:
        error:
          type: object
          required: [code, message]
          properties:
            code:
              type: string
              enum: [invalid, unauthenticated, denied, not_found, method_not_allowed, exists, conflict, too_large,
                unsupported_media_type, out_of_range, unknown_host, throttled, storage, internal, unavailable]
            message: {type: string}
            record: {type: integer, description: "Index of the record at fault, from 0"}
        offsets:
          type: array
          description: After a produce that failed midway, the position of each record. With offset -1 it may or may not be stored.
          items: {$ref: "#/components/schemas/Position"}
        jobs:
          type: array
          description: After a renewal or acknowledgement that failed for some jobs, the result of each
          items: {$ref: "#/components/schemas/JobResult"}
