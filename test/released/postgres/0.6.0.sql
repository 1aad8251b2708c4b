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
CREATE TABLE glyn.cluster (
    id integer NOT NULL,
    settings json NOT NULL,
    halt text,
    server text,
    key_store text,
    CONSTRAINT cluster_id_check CHECK ((id = 1))
);
CREATE TABLE glyn.forgotten_subjects (
    subject text NOT NULL COLLATE pg_catalog."C",
    revision bigint NOT NULL
);
CREATE TABLE glyn.log (
    idx bigint NOT NULL,
    term bigint NOT NULL,
    partition integer NOT NULL,
    kind smallint NOT NULL,
    hash bytea NOT NULL,
    payload bytea NOT NULL,
    aggregate_type text COLLATE pg_catalog."C",
    aggregate_id text COLLATE pg_catalog."C",
    record text
);
CREATE VIEW glyn.history AS
 SELECT l.aggregate_type,
    l.aggregate_id,
    ((((r.record ->> 1))::bigint + e.number) - 1) AS sequence,
    (e.event ->> 0) AS type,
    ((e.event ->> 1))::integer AS version,
    (e.event ->> 2) AS data,
    (r.record ->> 3) AS metadata,
    (r.record ->> 0) AS command_id,
    to_timestamp((((((r.record ->> 2))::bigint)::numeric / 1000.0))::double precision) AS "time",
    l.partition,
    l.idx,
    ((e.number - 1))::integer AS event_offset
   FROM glyn.log l,
    LATERAL ( SELECT (l.record)::json AS record) r,
    LATERAL json_array_elements((r.record -> 4)) WITH ORDINALITY e(event, number)
  WHERE (l.aggregate_id IS NOT NULL);
CREATE SEQUENCE glyn.key_polls
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE SEQUENCE glyn.key_revisions
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE glyn.key_store (
    id integer NOT NULL,
    format integer NOT NULL,
    store_id text NOT NULL,
    cluster_id text NOT NULL,
    CONSTRAINT key_store_id_check CHECK ((id = 1))
);
CREATE TABLE glyn.nodes (
    id text NOT NULL COLLATE pg_catalog."C",
    counter bigint NOT NULL,
    report text NOT NULL
)
WITH (fillfactor='20');
CREATE TABLE glyn.partitions (
    partition integer NOT NULL,
    term bigint NOT NULL,
    leader text,
    last_idx bigint NOT NULL,
    last_hash bytea NOT NULL,
    note text
)
WITH (fillfactor='20');
CREATE TABLE glyn.store (
    id integer NOT NULL,
    format integer NOT NULL,
    mode text NOT NULL,
    scope text,
    partitions integer,
    CONSTRAINT store_id_check CHECK ((id = 1))
);
CREATE TABLE glyn.subject_keys (
    id text NOT NULL COLLATE pg_catalog."C",
    subject text NOT NULL COLLATE pg_catalog."C",
    aggregate_type text NOT NULL,
    aggregate_id text NOT NULL,
    secret bytea,
    revision bigint NOT NULL
);
COPY glyn.cluster (id, settings, halt, server, key_store) FROM stdin;
1	{"clusterId":"01a2c346-d174-7693-b768-ebaf1d10c0d6","topic":"hotel","scope":"default","partitions":2,"replicas":3,"engine":"database"}	\N	7724810164076832845/1	01a2c346-d25d-733c-911f-b4e0bd01ee62
\.
COPY glyn.forgotten_subjects (subject, revision) FROM stdin;
6o4shiHJMgzJ9z4-fzhFolQoGwP9pHT8b4rsap2jIWY	3
\.
COPY glyn.key_store (id, format, store_id, cluster_id) FROM stdin;
1	1	01a2c346-d25d-733c-911f-b4e0bd01ee62	01a2c346-d174-7693-b768-ebaf1d10c0d6
\.
COPY glyn.log (idx, term, partition, kind, hash, payload, aggregate_type, aggregate_id, record) FROM stdin;
1	1	0	2	\\x17f1bbead54a1581d5e0fe276bdef6efe7b7fab26cfcaf17fb2cde8b64123fca	\\x7b22766f74657273223a5b5d2c226c6561726e657273223a5b5d7d	\N	\N	\N
1	1	1	2	\\x17f1bbead54a1581d5e0fe276bdef6efe7b7fab26cfcaf17fb2cde8b64123fca	\\x7b22766f74657273223a5b5d2c226c6561726e657273223a5b5d7d	\N	\N	\N
1	1	2	2	\\x17f1bbead54a1581d5e0fe276bdef6efe7b7fab26cfcaf17fb2cde8b64123fca	\\x7b22766f74657273223a5b5d2c226c6561726e657273223a5b5d7d	\N	\N	\N
2	2	0	1	\\x0e58d98b90b6550fd72f80d05eb6ae8b5865e34b0630dfaae2624e01d2708172	\\x	\N	\N	\N
3	2	0	3	\\x70fc14244a62bbf7a2efb71afdb142e0a0765178fc06274c23a4d413b7958927	\\x0a0f676c796e2e636f6e74726f6c6c65721207636c75737465721a03322d31200128dda79b9aac343aaa010a04666f726d1aa1017b2274797065223a22666f726d222c2273657474696e6773223a7b22636c75737465724964223a2230316132633334362d643137342d373639332d623736382d656261663164313063306436222c22746f706963223a22686f74656c222c2273636f7065223a2264656661756c74222c22706172746974696f6e73223a322c227265706c69636173223a332c22656e67696e65223a226461746162617365227d7d	\N	\N	\N
4	2	0	3	\\x899d52541c55b60359f9a894770d45b1ed89a206e981c4d56ba4996da4563aa5	\\x0a0f676c796e2e636f6e74726f6c6c65721207636c75737465721a03322d32200228e5a79b9aac343a2f0a0b72616973652d6c6576656c1a207b2274797065223a2272616973652d6c6576656c222c226c6576656c223a367d	\N	\N	\N
5	2	0	3	\\x64b0e9c603f092414194e74230417923d785fa68807e062c11102d165b1646b9	\\x0a0f676c796e2e636f6e74726f6c6c65721207636c75737465721a03322d33200328f2a79b9aac343ae1010a087075742d6e6f64651ad4017b2274797065223a227075742d6e6f6465222c226e6f6465223a7b22706565724964223a22313244334b6f6f574154635152675a41424c416d6a7635596172626a7369744c366a684171694d334e574c4c534a614a456e7176222c2273746f726167654964223a2238616437663735392d656561332d346538362d613461612d633962616535623164383463222c226e616d65223a226f6e65222c22726f6c65223a2266756c6c222c227374617465223a22616374697665222c22616464726573736573223a5b5d2c226c6576656c223a367d7d	\N	\N	\N
6	2	0	3	\\x405cc19e95398cc5ee35a0a3e73fc638466ec4d659e8123c4817606e30e8fb7f	\\x0a0f676c796e2e636f6e74726f6c6c65721207636c75737465721a03322d3420042886a89b9aac343a9b020a05706c6163651a91027b2274797065223a22706c616365222c2277616e746564223a7b2231223a7b22766f74657273223a5b22313244334b6f6f574154635152675a41424c416d6a7635596172626a7369744c366a684171694d334e574c4c534a614a456e71762f38616437663735392d656561332d346538362d613461612d633962616535623164383463225d2c226c6561726e657273223a5b5d7d2c2232223a7b22766f74657273223a5b22313244334b6f6f574154635152675a41424c416d6a7635596172626a7369744c366a684171694d334e574c4c534a614a456e71762f38616437663735392d656561332d346538362d613461612d633962616535623164383463225d2c226c6561726e657273223a5b5d7d7d7d	\N	\N	\N
2	2	1	1	\\x0e58d98b90b6550fd72f80d05eb6ae8b5865e34b0630dfaae2624e01d2708172	\\x	\N	\N	\N
2	2	2	1	\\x0e58d98b90b6550fd72f80d05eb6ae8b5865e34b0630dfaae2624e01d2708172	\\x	\N	\N	\N
3	2	2	3	\\x2c86fb09237c351ae0a899c72be99df36da9b1dd1dcbc695d79f2c1f2f39dfa2	\\x0a0567756573741203616e6e1a04706f6f6c200128e6aa9b9aac343a95010a07566973697465641a89017b2224656e63727970746564223a7b226b657973223a5b22416d75574f43567553514866365068466f3163363651225d2c226976223a22416c64636d4f5941704c6f514e745432222c22746167223a224a37654b495649747577674655545762696532513667222c2264617461223a22684261544c695071556e716f742d4f71655854653367227d7d	guest	ann	["pool",1,1798572528998,"{}",[["Visited",1,"{\\"$encrypted\\":{\\"keys\\":[\\"AmuWOCVuSQHf6PhFo1c66Q\\"],\\"iv\\":\\"AldcmOYApLoQNtT2\\",\\"tag\\":\\"J7eKIVItuwgFUTWbie2Q6g\\",\\"data\\":\\"hBaTLiPqUnqot-OqeXTe3g\\"}}"]]]
4	2	2	3	\\xb235d3a4a40734cf400ad76a641476ee3a4926bf9989591acfa9b80275fdd865	\\x0a0567756573741203616e6e1a05636166c3a92002288eab9b9aac343a96010a07566973697465641a8a017b2224656e63727970746564223a7b226b657973223a5b22416d75574f43567553514866365068466f3163363651225d2c226976223a22464263334f3832304a534e2d4b454874222c22746167223a2238706257334a6a5739733948754a77517a6231583277222c2264617461223a2263693750535a4330797636544d72414246457648566841227d7d	guest	ann	["café",2,1798572529038,"{}",[["Visited",1,"{\\"$encrypted\\":{\\"keys\\":[\\"AmuWOCVuSQHf6PhFo1c66Q\\"],\\"iv\\":\\"FBc3O820JSN-KEHt\\",\\"tag\\":\\"8pbW3JjW9s9HuJwQzb1X2w\\",\\"data\\":\\"ci7PSZC0yv6TMrABFEvHVhA\\"}}"]]]
5	2	2	3	\\x24581084e1eaa807e050a4b47d93125ce1a69cba00eadc2e3e5ab1f14c437a41	\\x0a0567756573741203626f621a03626172200128baac9b9aac343a93010a07566973697465641a87017b2224656e63727970746564223a7b226b657973223a5b225f4757787a43424374344e6f5f563665617531434e41225d2c226976223a2250785368653667634d325a71546c495f222c22746167223a222d47587a6a6d6b434266574d6a4861306d3651376951222c2264617461223a2259434631434e6a6f742d39497844544b67616431227d7d	guest	bob	["bar",1,1798572529210,"{}",[["Visited",1,"{\\"$encrypted\\":{\\"keys\\":[\\"_GWxzCBCt4No_V6eau1CNA\\"],\\"iv\\":\\"PxShe6gcM2ZqTlI_\\",\\"tag\\":\\"-GXzjmkCBfWMjHa0m6Q7iQ\\",\\"data\\":\\"YCF1CNjot-9IxDTKgad1\\"}}"]]]
6	2	2	3	\\x3ebd59f3ca306635116eb2259b85c5ed19c129e0f0714ccc6b229e32a624fb2e	\\x0a0567756573741203626f621a22676c796e3a666f726765743a5f4757787a43424374344e6f5f563665617531434e4120022881ae9b9aac343a3e0a0e676c796e2e466f72676f7474656e1a2c7b2274797065223a6e756c6c2c226b6579223a225f4757787a43424374344e6f5f563665617531434e41227d	guest	bob	["glyn:forget:_GWxzCBCt4No_V6eau1CNA",2,1798572529409,"{}",[["glyn.Forgotten",1,"{\\"type\\":null,\\"key\\":\\"_GWxzCBCt4No_V6eau1CNA\\"}"]]]
3	2	1	3	\\xe030a53a2fe0a73878570fa09adf8bb794d13a4629e875891da736601407ea7a	\\x0a0e676c796e2e7265616374696f6e731203312e311a15676c796e3a636865636b706f696e742f312f322e3120012896b09b9aac343a600a0c436865636b706f696e7465641a507b22706f736974696f6e73223a7b2272656164732f68616e646c65722f67726565742331235b6e756c6c2c5b5c22566973697465645c225d5d223a302c2268616e646c65722f6772656574223a327d7d	glyn.reactions	1.1	["glyn:checkpoint/1/2.1",1,1798572529686,"{}",[["Checkpointed",1,"{\\"positions\\":{\\"reads/handler/greet#1#[null,[\\\\\\"Visited\\\\\\"]]\\":0,\\"handler/greet\\":2}}"]]]
7	2	2	3	\\x2ae78266336bbf371150ae22b924db6c5793dc9de516019c5d02f08bb266d893	\\x0a0e676c796e2e7265616374696f6e731203322e311a15676c796e3a636865636b706f696e742f322f322e312001289ab09b9aac343a600a0c436865636b706f696e7465641a507b22706f736974696f6e73223a7b2272656164732f68616e646c65722f67726565742331235b6e756c6c2c5b5c22566973697465645c225d5d223a302c2268616e646c65722f6772656574223a367d7d	glyn.reactions	2.1	["glyn:checkpoint/2/2.1",1,1798572529690,"{}",[["Checkpointed",1,"{\\"positions\\":{\\"reads/handler/greet#1#[null,[\\\\\\"Visited\\\\\\"]]\\":0,\\"handler/greet\\":6}}"]]]
\.
COPY glyn.nodes (id, counter, report) FROM stdin;
12D3KooWATcQRgZABLAmjv5YarbjsitL6jhAqiM3NWLLSJaJEnqv/8ad7f759-eea3-4e86-a4aa-c9bae5b1d84c	6	{"node":{"peerId":"12D3KooWATcQRgZABLAmjv5YarbjsitL6jhAqiM3NWLLSJaJEnqv","storageId":"8ad7f759-eea3-4e86-a4aa-c9bae5b1d84c","name":"one","role":"full","state":"active","addresses":[],"level":6},"phase":"stopped","lag":{},"isCutOff":false}
\.
COPY glyn.partitions (partition, term, leader, last_idx, last_hash, note) FROM stdin;
0	3	\N	6	\\x405cc19e95398cc5ee35a0a3e73fc638466ec4d659e8123c4817606e30e8fb7f	\N
1	3	\N	3	\\xe030a53a2fe0a73878570fa09adf8bb794d13a4629e875891da736601407ea7a	\N
2	3	\N	7	\\x2ae78266336bbf371150ae22b924db6c5793dc9de516019c5d02f08bb266d893	{"reads/handler/greet#1#[null,[\\"Visited\\"]]":0,"handler/greet":5}
\.
COPY glyn.store (id, format, mode, scope, partitions) FROM stdin;
1	2	log	\N	\N
\.
COPY glyn.subject_keys (id, subject, aggregate_type, aggregate_id, secret, revision) FROM stdin;
AmuWOCVuSQHf6PhFo1c66Q	q5G-dJ5ciaZRQjPiajMjsifXqhDBQJ0WK6YESGCWGts	guest	ann	\\x935e556a69454cad9debe81757617ba4e63d9a8bc31bada6655013191bd7c7d2	1
_GWxzCBCt4No_V6eau1CNA	6o4shiHJMgzJ9z4-fzhFolQoGwP9pHT8b4rsap2jIWY	guest	bob	\N	2
\.
SELECT pg_catalog.setval('glyn.key_polls', 5, true);
SELECT pg_catalog.setval('glyn.key_revisions', 3, true);
ALTER TABLE ONLY glyn.cluster
    ADD CONSTRAINT cluster_pkey PRIMARY KEY (id);
ALTER TABLE ONLY glyn.forgotten_subjects
    ADD CONSTRAINT forgotten_subjects_pkey PRIMARY KEY (subject);
ALTER TABLE ONLY glyn.forgotten_subjects
    ADD CONSTRAINT forgotten_subjects_revision_key UNIQUE (revision);
ALTER TABLE ONLY glyn.key_store
    ADD CONSTRAINT key_store_pkey PRIMARY KEY (id);
ALTER TABLE ONLY glyn.log
    ADD CONSTRAINT log_pkey PRIMARY KEY (partition, idx);
ALTER TABLE ONLY glyn.nodes
    ADD CONSTRAINT nodes_pkey PRIMARY KEY (id);
ALTER TABLE ONLY glyn.partitions
    ADD CONSTRAINT partitions_pkey PRIMARY KEY (partition);
ALTER TABLE ONLY glyn.store
    ADD CONSTRAINT store_pkey PRIMARY KEY (id);
ALTER TABLE ONLY glyn.subject_keys
    ADD CONSTRAINT subject_keys_pkey PRIMARY KEY (id);
ALTER TABLE ONLY glyn.subject_keys
    ADD CONSTRAINT subject_keys_revision_key UNIQUE (revision);
CREATE INDEX log_by_aggregate ON glyn.log USING btree (aggregate_type, aggregate_id) WHERE (aggregate_id IS NOT NULL);
CREATE INDEX subject_keys_subject_idx ON glyn.subject_keys USING btree (subject);
