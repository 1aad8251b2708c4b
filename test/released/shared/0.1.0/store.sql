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
1	1	0	order	paid	1	Place	1	{"item":"café for paid"}	{"by":"ann"}	place-paid	1704067201877
1	1	1	order	paid	2	Price	1	{}	{"by":"ann"}	place-paid	1704067201877
2	1	0	glyn.process.fulfil	paid	1	Reacted	1	{"input":{"type":"event","id":"order/paid/1","event":"Place"},"state":{"item":"café for paid"},"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Confirm","data":{}}}],"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann"}	glyn:in/fulfil/order/paid/1	1704067201896
1	2	0	order	paid	3	Confirm	1	{}	{"by":"ann"}	glyn:out/fulfil/1.0/paid	1704067201905
1	3	0	glyn.outcome	glyn:out/fulfil/1.0/paid	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/paid	1704067201905
1	4	0	order	unpaid	1	Place	1	{"item":"café for unpaid"}	{"by":"ann"}	place-unpaid	1704067201920
1	4	1	order	unpaid	2	Price	1	{}	{"by":"ann"}	place-unpaid	1704067201920
1	5	0	glyn.process.fulfil	unpaid	1	Reacted	1	{"input":{"type":"event","id":"order/unpaid/1","event":"Place"},"state":{"item":"café for unpaid"},"sends":[{"aggregate":{"type":"order","id":"unpaid"},"command":{"type":"Confirm","data":{}}}],"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"unpaid"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann"}	glyn:in/fulfil/order/unpaid/1	1704067201929
1	6	0	order	unpaid	3	Confirm	1	{}	{"by":"ann"}	glyn:out/fulfil/1.0/unpaid	1704067201935
1	7	0	glyn.outcome	glyn:out/fulfil/1.0/unpaid	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/unpaid	1704067201935
2	2	1	order	late	2	Price	1	{}	{"by":"ann"}	place-late	1704067201942
2	2	0	order	late	1	Place	1	{"item":"café for late"}	{"by":"ann"}	place-late	1704067201942
1	8	0	glyn.process.fulfil	late	1	Reacted	1	{"input":{"type":"event","id":"order/late/1","event":"Place"},"state":{"item":"café for late"},"sends":[{"aggregate":{"type":"order","id":"late"},"command":{"type":"Confirm","data":{}}}]}	{"by":"ann"}	glyn:in/fulfil/order/late/1	1704067201949
2	4	0	glyn.outcome	glyn:out/fulfil/1.0/late	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/late	1704067201952
2	3	0	order	late	3	Confirm	1	{}	{"by":"ann"}	glyn:out/fulfil/1.0/late	1704067201952
2	5	1	order	unmailed	2	Price	1	{}	{"by":"ann"}	place-unmailed	1704067201960
2	5	0	order	unmailed	1	Place	1	{"item":"café for unmailed"}	{"by":"ann"}	place-unmailed	1704067201960
2	6	0	glyn.process.fulfil	unmailed	1	Reacted	1	{"input":{"type":"event","id":"order/unmailed/1","event":"Place"},"state":{"item":"café for unmailed"},"sends":[{"aggregate":{"type":"order","id":"unmailed"},"command":{"type":"Confirm","data":{}}}],"timers":[{"name":"expiry","delayMs":3600000,"sends":[{"aggregate":{"type":"order","id":"unmailed"},"command":{"type":"Expire","data":{}}}]}]}	{"by":"ann"}	glyn:in/fulfil/order/unmailed/1	1704067201995
2	8	0	glyn.outcome	glyn:out/fulfil/1.0/unmailed	1	Accepted	1	{}	{}	glyn:out/fulfil/1.0/unmailed	1704067202010
2	7	0	order	unmailed	3	Confirm	1	{}	{"by":"ann"}	glyn:out/fulfil/1.0/unmailed	1704067202010
1	9	0	order	paid	4	Pay	1	{}	{}	018cc251-fbee-74fe-a2ea-abf89cee7341	1704067202030
2	9	0	glyn.process.fulfil	paid	2	Reacted	1	{"input":{"type":"event","id":"order/paid/4","event":"Pay"},"sends":[{"aggregate":{"type":"order","id":"paid"},"command":{"type":"Ship","data":{"item":"café for paid"}}}],"cancelled":["expiry"]}	{}	glyn:in/fulfil/order/paid/4	1704067202037
1	10	0	order	paid	5	Ship	1	{"item":"café for paid"}	{}	glyn:out/fulfil/2.0/paid	1704067202042
1	11	0	glyn.outcome	glyn:out/fulfil/2.0/paid	1	Accepted	1	{}	{}	glyn:out/fulfil/2.0/paid	1704067202042
1	12	0	glyn.reactions	1.1	1	Checkpointed	1	{"positions":{"process/fulfil/timers":10,"process/fulfil/out":10,"handler/mailer":10,"process/fulfil/in":10},"set":[{"process":"fulfil","instance":"unpaid","name":"expiry","setBy":1,"dueMs":1704070801929,"delayMs":3600000}],"epoch":2}	{}	glyn:checkpoint/018cc251-fab8-7121-b55d-614191155faf/1/2.2.1	1704067202058
2	10	0	glyn.reactions	2.1	1	Checkpointed	1	{"positions":{"handler/mailer":4,"process/fulfil/in":9,"process/fulfil/timers":9,"process/fulfil/out":9},"set":[{"process":"fulfil","instance":"unmailed","name":"expiry","setBy":1,"dueMs":1704070801995,"delayMs":3600000}],"gone":["fulfil/expiry/paid"],"epoch":2}	{}	glyn:checkpoint/018cc251-fab8-7121-b55d-614191155faf/2/2.2.1	1704067202086
\.
COPY glyn.partitions (partition, last_idx, events, aggregates) FROM stdin;
1	12	14	8
2	10	12	7
\.
COPY glyn.snapshots (aggregate_type, aggregate_id, sequence, state, definition, time_ms) FROM stdin;
\.
COPY glyn.store (id, format, scope, partitions, cluster_id) FROM stdin;
1	1	default	2	018cc251-fab8-7121-b55d-614191155faf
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
