SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA glyn;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE glyn.events (
    partition integer NOT NULL,
    idx bigint NOT NULL,
    event_offset integer NOT NULL,
    aggregate_type text NOT NULL COLLATE pg_catalog."C",
    aggregate_id text NOT NULL COLLATE pg_catalog."C",
    sequence bigint NOT NULL,
    type text NOT NULL,
    version integer NOT NULL,
    data text NOT NULL,
    metadata text NOT NULL,
    command_id text NOT NULL COLLATE pg_catalog."C",
    time_ms bigint NOT NULL,
    CONSTRAINT events_sequence_check CHECK ((sequence >= 1))
);
CREATE VIEW glyn.history AS
 SELECT events.aggregate_type,
    events.aggregate_id,
    events.sequence,
    events.type,
    events.version,
    events.data,
    events.metadata,
    events.command_id,
    to_timestamp((((events.time_ms)::numeric / 1000.0))::double precision) AS "time",
    events.partition,
    events.idx,
    events.event_offset
   FROM glyn.events;
CREATE TABLE glyn.partitions (
    partition integer NOT NULL,
    last_idx bigint NOT NULL,
    events bigint NOT NULL,
    aggregates bigint NOT NULL
)
WITH (fillfactor='20');
CREATE TABLE glyn.snapshots (
    aggregate_type text NOT NULL COLLATE pg_catalog."C",
    aggregate_id text NOT NULL COLLATE pg_catalog."C",
    sequence bigint NOT NULL,
    state text NOT NULL,
    definition text NOT NULL,
    time_ms bigint NOT NULL
);
CREATE TABLE glyn.store (
    id integer NOT NULL,
    format integer NOT NULL,
    scope text NOT NULL,
    partitions integer NOT NULL,
    cluster_id text,
    CONSTRAINT store_id_check CHECK ((id = 1))
);
COPY glyn.events (partition, idx, event_offset, aggregate_type, aggregate_id, sequence, type, version, data, metadata, command_id, time_ms) FROM stdin;
1	1	0	order	paid	1	Place	1	{"item":"café for paid"}	{"by":"ann"}	place-paid	1704067203049
1	1	1	order	paid	2	Price	1	{}	{"by":"ann"}	place-paid	1704067203049
2	1	0	glyn.process.fulfil	paid	1	Reacted	1	{"input":{"type":"event","id":"order/paid/1","event":"Place"},"state":{"item":"café for paid"},"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Confirm","data":{}}}],"tracked":true,"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann","glyn.causationId":"order/paid/1","correlationId":"place-paid"}	glyn:in/fulfil/order/paid/1	1704067203058
1	2	0	order	paid	3	Confirm	1	{}	{"by":"ann","glyn.causationId":"order/paid/1","correlationId":"place-paid"}	glyn:out/fulfil/1.0/paid	1704067203062
1	3	0	glyn.outcome	glyn:out/fulfil/1.0/paid	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/paid	1704067203062
1	4	0	order	unpaid	1	Place	1	{"item":"café for unpaid"}	{"by":"ann"}	place-unpaid	1704067203067
1	4	1	order	unpaid	2	Price	1	{}	{"by":"ann"}	place-unpaid	1704067203067
1	5	0	glyn.process.fulfil	unpaid	1	Reacted	1	{"input":{"type":"event","id":"order/unpaid/1","event":"Place"},"state":{"item":"café for unpaid"},"sends":[{"aggregate":{"type":"order","id":"unpaid"},"command":{"type":"Confirm","data":{}}}],"tracked":true,"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"unpaid"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann","glyn.causationId":"order/unpaid/1","correlationId":"place-unpaid"}	glyn:in/fulfil/order/unpaid/1	1704067203071
1	7	0	glyn.outcome	glyn:out/fulfil/1.0/unpaid	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/unpaid	1704067203073
1	6	0	order	unpaid	3	Confirm	1	{}	{"by":"ann","glyn.causationId":"order/unpaid/1","correlationId":"place-unpaid"}	glyn:out/fulfil/1.0/unpaid	1704067203073
2	2	1	order	late	2	Price	1	{}	{"by":"ann"}	place-late	1704067203081
2	2	0	order	late	1	Place	1	{"item":"café for late"}	{"by":"ann"}	place-late	1704067203081
1	8	0	glyn.process.fulfil	late	1	Reacted	1	{"input":{"type":"event","id":"order/late/1","event":"Place"},"state":{"item":"café for late"},"sends":[{"aggregate":{"type":"order","id":"late"},"command":{"type":"Confirm","data":{}}}],"tracked":true}	{"by":"ann","glyn.causationId":"order/late/1","correlationId":"place-late"}	glyn:in/fulfil/order/late/1	1704067203085
2	4	0	glyn.outcome	glyn:out/fulfil/1.0/late	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/late	1704067203087
2	3	0	order	late	3	Confirm	1	{}	{"by":"ann","glyn.causationId":"order/late/1","correlationId":"place-late"}	glyn:out/fulfil/1.0/late	1704067203087
2	5	1	order	unmailed	2	Price	1	{}	{"by":"ann"}	place-unmailed	1704067203095
2	5	0	order	unmailed	1	Place	1	{"item":"café for unmailed"}	{"by":"ann"}	place-unmailed	1704067203095
2	6	0	glyn.process.fulfil	unmailed	1	Reacted	1	{"input":{"type":"event","id":"order/unmailed/1","event":"Place"},"state":{"item":"café for unmailed"},"sends":[{"aggregate":{"type":"order","id":"unmailed"},"command":{"type":"Confirm","data":{}}}],"tracked":true,"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"unmailed"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann","glyn.causationId":"order/unmailed/1","correlationId":"place-unmailed"}	glyn:in/fulfil/order/unmailed/1	1704067203100
2	8	0	glyn.outcome	glyn:out/fulfil/1.0/unmailed	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/unmailed	1704067203102
2	7	0	order	unmailed	3	Confirm	1	{}	{"by":"ann","glyn.causationId":"order/unmailed/1","correlationId":"place-unmailed"}	glyn:out/fulfil/1.0/unmailed	1704067203102
1	9	0	glyn.consumers	all	1	Created	1	{"name":"orders","from":"start","start":"","filter":{"aggregateTypes":["order"]},"maxAttempts":1,"created":"2024-01-01T00:00:03.112Z","projection":{"needsEnded":true},"generation":1}	{}	018cc252-0028-7701-af64-018ec3d19af8	1704067203112
1	10	0	glyn.reactions	1.1	1	Checkpointed	1	{"positions":{"reads/handler/mailer#1#[[\\"order\\"],[\\"Place\\"]]":0,"reads/process/fulfil/in#1#[[\\"order\\"],[\\"Pay\\",\\"Place\\"]]":0,"process/fulfil/unlisted":1,"process/fulfil/timers":8,"process/fulfil/out":8,"handler/mailer":4,"process/fulfil/in":4,"consumer/orders/1":9},"set":[{"process":"fulfil","instance":"unpaid","name":"expiry","setBy":1,"dueMs":1704070803071,"delayMs":3600000}],"epoch":2}	{}	glyn:checkpoint/018cc251-ff79-71ea-9b48-87a5bf3fa09e/1/2.2.1	1704067203122
2	9	0	glyn.reactions	2.1	1	Checkpointed	1	{"positions":{"reads/handler/mailer#1#[[\\"order\\"],[\\"Place\\"]]":0,"reads/process/fulfil/in#1#[[\\"order\\"],[\\"Pay\\",\\"Place\\"]]":0,"process/fulfil/unlisted":1,"handler/mailer":4,"process/fulfil/in":5,"process/fulfil/timers":6,"process/fulfil/out":6,"consumer/orders/1":8},"set":[{"process":"fulfil","instance":"paid","name":"expiry","setBy":1,"dueMs":1704070803058,"delayMs":3600000},{"process":"fulfil","instance":"unmailed","name":"expiry","setBy":1,"dueMs":1704070803100,"delayMs":3600000}],"epoch":2}	{}	glyn:checkpoint/018cc251-ff79-71ea-9b48-87a5bf3fa09e/2/2.2.1	1704067203122
1	11	0	order	paid	4	Pay	1	{}	{}	018cc252-0035-7b54-8a4f-67e243237d69	1704067203125
2	10	0	glyn.process.fulfil	paid	2	Reacted	1	{"input":{"type":"event","id":"order/paid/4","event":"Pay"},"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Ship","data":{"item":"café for paid"}}}],"tracked":true,"cancelled":["expiry"]}	{"glyn.causationId":"order/paid/4","correlationId":"018cc252-0035-7b54-8a4f-67e243237d69"}	glyn:in/fulfil/order/paid/4	1704067203128
1	12	0	order	paid	5	Ship	1	{"item":"café for paid"}	{"glyn.causationId":"order/paid/4","correlationId":"018cc252-0035-7b54-8a4f-67e243237d69"}	glyn:out/fulfil/2.0/paid	1704067203130
1	13	0	glyn.outcome	glyn:out/fulfil/2.0/paid	1	Accepted	1	{}	{}	glyn:out/fulfil/2.0/paid	1704067203131
1	14	0	glyn.reactions	1.1	2	Checkpointed	1	{"positions":{"process/fulfil/in":13,"handler/mailer":13,"process/fulfil/timers":13,"process/fulfil/out":13,"process/fulfil/unlisted":13},"epoch":2}	{}	glyn:checkpoint/018cc251-ff79-71ea-9b48-87a5bf3fa09e/1/2.2.2	1704067203150
2	11	0	glyn.reactions	2.1	2	Checkpointed	1	{"positions":{"process/fulfil/timers":10,"process/fulfil/out":10,"process/fulfil/in":10,"process/fulfil/unlisted":10},"gone":["fulfil/expiry/paid"],"epoch":2}	{}	glyn:checkpoint/018cc251-ff79-71ea-9b48-87a5bf3fa09e/2/2.2.2	1704067203151
\.
COPY glyn.partitions (partition, last_idx, events, aggregates) FROM stdin;
1	14	16	9
2	11	13	7
\.
COPY glyn.snapshots (aggregate_type, aggregate_id, sequence, state, definition, time_ms) FROM stdin;
\.
COPY glyn.store (id, format, scope, partitions, cluster_id) FROM stdin;
1	1	default	2	018cc251-ff79-71ea-9b48-87a5bf3fa09e
\.
ALTER TABLE ONLY glyn.events
    ADD CONSTRAINT events_by_aggregate UNIQUE (aggregate_type, aggregate_id, sequence);
ALTER TABLE ONLY glyn.events
    ADD CONSTRAINT events_pkey PRIMARY KEY (partition, idx, event_offset);
ALTER TABLE ONLY glyn.partitions
    ADD CONSTRAINT partitions_pkey PRIMARY KEY (partition);
ALTER TABLE ONLY glyn.snapshots
    ADD CONSTRAINT snapshots_pkey PRIMARY KEY (aggregate_type, aggregate_id);
ALTER TABLE ONLY glyn.store
    ADD CONSTRAINT store_pkey PRIMARY KEY (id);
CREATE UNIQUE INDEX events_by_command ON glyn.events USING btree (aggregate_type, aggregate_id, command_id) WHERE (event_offset = 0);
CREATE UNIQUE INDEX events_first ON glyn.events USING btree (aggregate_type, aggregate_id) WHERE (sequence = 1);
