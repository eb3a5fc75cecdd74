-- The outbox as release 0.14 left it. TestFreshTable has recorded this file.
COMMENT ON SCHEMA public IS '';
CREATE FUNCTION public.sealane_outbox_check() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
    DECLARE
      problem text;
    BEGIN
      NEW.target := CASE
        WHEN NEW.namespace IS NULL AND (NEW.stream IS NULL OR NEW.deliver_at IS NULL AND NEW.expire_at IS NULL)
        THEN coalesce('stream/' || NEW.stream, 'destination/' || NEW.destination, '') END;
      IF TG_OP = 'UPDATE' THEN
        RETURN NEW;
      END IF;
      problem := CASE
        WHEN NEW.ordering_key ~ E'[\\x01-\\x1f\\x7f]'
          OR getdatabaseencoding() = 'UTF8' AND NEW.ordering_key ~ E'[\\x80-\\x9f]'
          THEN 'ordering_key has a control character'
        WHEN NEW.content_type !~ '^([!#-''*+.0-9A-Z^-z|~-]+/[!#-''*+.0-9A-Z^-z|~-]+ *(; *([!-:<>-~]+ *=[ -~]+)?)?)?$'
          THEN 'content_type is not a media type such as application/json'
        WHEN NEW.event_type ~ '[^!-)+-~]' THEN 'event_type must be printable ASCII without spaces and *'
        WHEN NEW.origin_stream ~ '[^!-)+-~]' THEN 'origin_stream must be printable ASCII without spaces and *'
        WHEN NEW.tracestate ~ '[^ -~]' THEN 'tracestate must be printable ASCII'
        WHEN NEW.traceparent <> '' AND (length(NEW.traceparent) > 255
          OR NEW.traceparent !~ '^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-[ -~]*)?$'
          OR NEW.traceparent ~ '^(ff|...0{32}|.{36}0{16}|00.{54})')
          THEN 'traceparent is not a W3C traceparent, 00-<32 hex>-<16 hex>-<2 hex>'
        WHEN isfinite(NEW.deliver_at) AND NEW.deliver_at > clock_timestamp() + interval '8784h'
          THEN 'deliver_at must be at most 366 days ahead'
        WHEN NEW.expire_at > clock_timestamp() + interval '17568h' THEN 'expire_at must be at most 732 days ahead'
        WHEN NEW.expire_at <= NEW.deliver_at THEN 'expire_at must be later than deliver_at'
      END;
      IF problem IS NULL AND NEW.attributes <> '{}' AND jsonb_typeof(NEW.attributes) = 'object' THEN
        SELECT CASE
          WHEN count(*) > 62 OR sum(octet_length(key || value)) > 8118
            THEN 'attributes may have 62 entries, with 8118 bytes of names and values together'
          WHEN bool_or(key !~ '^[a-z0-9_][a-z0-9_-]{0,62}$')
            THEN 'attributes must have names of [a-z0-9_][a-z0-9_-]{0,62}'
          WHEN bool_or(value ~ '[^ -~]') THEN 'attributes must have values of printable ASCII'
          ELSE 'attributes has the reserved name ' || min(key) FILTER (WHERE replace(key, '_', '-') ~ (
            '^((sealane|webhook)-.*|idempotency-key|trace(parent|state)|host|content-(type|length|encoding)|te|trailer|'
            'transfer-encoding|keep-alive|upgrade|expect|user-agent|(proxy-)?(authorization|connection)|cookie)$'))
        END INTO problem FROM jsonb_each_text(NEW.attributes);
      END IF;
      IF problem IS NULL AND NEW.headers <> '{}' AND jsonb_typeof(NEW.headers) = 'object' THEN
        SELECT CASE
          WHEN count(*) > 64 OR sum(octet_length(key || value)) > 8192
            THEN 'headers may have 64 entries, with 8192 bytes of names and values together'
          WHEN bool_or(key !~ '^[!#-''*+.0-9A-Z^-z|~-]+$') THEN 'headers has a name that is not a header name'
          WHEN count(DISTINCT lower(key COLLATE "C")) < count(*) THEN 'headers has a name twice: names have no case'
          WHEN bool_or(btrim(value, E' \t') ~ '[^ -~]') THEN 'headers must have values of printable ASCII'
        END INTO problem FROM jsonb_each_text(NEW.headers);
      END IF;
      IF problem IS NOT NULL THEN
        RAISE check_violation USING MESSAGE = 'sealane_outbox: ' || problem, COLUMN = split_part(problem, ' ', 1);
      END IF;
      RETURN NEW;
    END $_$;
CREATE FUNCTION public.sealane_outbox_notify() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
  BEGIN
    IF pg_try_advisory_xact_lock(hashtext('sealane_outbox'), ((date_part('epoch', now()) * 10)::bigint % 86400)::int) THEN
      NOTIFY sealane_outbox;
    END IF;
    RETURN NULL;
  END $$;
CREATE TABLE public.sealane_outbox (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    stream text,
    destination text,
    payload bytea DEFAULT '\x'::bytea NOT NULL,
    content_type text DEFAULT ''::text NOT NULL,
    ordering_key text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    attributes jsonb DEFAULT '{}'::jsonb NOT NULL,
    traceparent text DEFAULT ''::text NOT NULL,
    tracestate text DEFAULT ''::text NOT NULL,
    event_type text DEFAULT ''::text NOT NULL,
    origin_stream text DEFAULT ''::text NOT NULL,
    headers jsonb DEFAULT '{}'::jsonb NOT NULL,
    deliver_at timestamp with time zone,
    expire_at timestamp with time zone,
    seq bigint NOT NULL,
    target text COLLATE pg_catalog."C",
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    tries integer DEFAULT 0 NOT NULL,
    first_tried_at timestamp with time zone,
    next_try_at timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    last_error text,
    parked_at timestamp with time zone,
    possible_duplicate boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    published_id text,
    namespace text COLLATE pg_catalog."C",
    CONSTRAINT attributes_is_an_object_of_strings_at_most_16_kib CHECK (((jsonb_typeof(attributes) = 'object'::text) AND (NOT (attributes @? 'strict $.*?(@.type() != "string")'::jsonpath)) AND (octet_length((attributes)::text) <= 16384))),
    CONSTRAINT content_type_event_type_origin_stream_at_most_255_bytes CHECK ((GREATEST(octet_length(content_type), octet_length(event_type), octet_length(origin_stream)) <= 255)),
    CONSTRAINT either_stream_or_destination CHECK ((num_nonnulls(stream, destination) = 1)),
    CONSTRAINT event_type_and_origin_stream_need_a_stream CHECK (((destination IS NULL) OR ((event_type = ''::text) AND (origin_stream = ''::text)))),
    CONSTRAINT headers_is_an_object_of_strings_at_most_16_kib CHECK (((jsonb_typeof(headers) = 'object'::text) AND (NOT (headers @? 'strict $.*?(@.type() != "string")'::jsonpath)) AND (octet_length((headers)::text) <= 16384))),
    CONSTRAINT ordering_key_at_most_255_bytes CHECK ((octet_length(ordering_key) <= 255)),
    CONSTRAINT payload_at_most_16_mib CHECK ((octet_length(payload) <= 16777216)),
    CONSTRAINT stream_or_destination_is_a_valid_name CHECK (((COALESCE(stream, destination) ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$'::text) AND (length(COALESCE(stream, destination)) <= 63))),
    CONSTRAINT times_are_finite CHECK ((isfinite(deliver_at) AND isfinite(expire_at) AND isfinite(created_at))),
    CONSTRAINT traceparent_and_tracestate_at_most_512_bytes CHECK ((GREATEST(octet_length(traceparent), octet_length(tracestate)) <= 512))
)
WITH (autovacuum_vacuum_scale_factor='0.02');
CREATE TABLE public.sealane_outbox_relays (
    namespace text NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL
);
ALTER TABLE public.sealane_outbox ALTER COLUMN seq ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.sealane_outbox_seq_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbab-7f72-bfdc-07d771eb179a', NULL, 'hook', '\x7375626d6974746564', '', '', '{}', '', '', '', '', '{"x-tenant": "a"}', NULL, NULL, 3, 'destination/hook', '2027-01-08 17:16:01.839373+00', 1, '2027-01-08 17:16:02.078091+00', '2027-01-08 17:16:02.090056+00', NULL, NULL, false, '2027-01-08 17:16:02.090056+00', 'msg_048sekssv96bd680040t5xjcvjh64bescrxx3yjw1zmexgf1', NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dba5-7b82-b0dd-62665b957b8d', 'orders', NULL, '\x7075626c6973686564', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 1, 'stream/orders', '2027-01-08 17:16:01.831565+00', 1, '2027-01-08 17:16:02.078786+00', '2027-01-08 17:16:02.108733+00', NULL, NULL, false, '2027-01-08 17:16:02.108733+00', '1-1', NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb0-7781-9247-73dcc3e79546', 'orders', NULL, '\x666c6167676564', '', '', '{}', '', '', '', '', '{}', NULL, NULL, 5, 'stream/orders', '2027-01-08 17:16:01.840544+00', 2, '2027-01-06 17:16:01.842106+00', '2027-01-08 17:16:02.108733+00', NULL, NULL, true, '2027-01-08 17:16:02.108733+00', '1-2', NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb1-720a-8fb5-7fb22da6196c', 'missing', NULL, '\x7061726b6564', '', 'p', '{}', '', '', '', '', '{}', NULL, NULL, 8, 'stream/missing', '2027-01-08 17:16:01.841197+00', 1, '2027-01-08 17:16:02.078786+00', '2027-01-08 17:16:02.108733+00', 'STREAM_NOT_FOUND: not found: stream "missing" in namespace "default"', '2027-01-08 17:16:02.108733+00', false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb1-7559-8251-eebdd55c273f', 'missing', NULL, '\x626568696e64', '', 'p', '{}', '', '', '', '', '{}', NULL, NULL, 9, 'stream/missing', '2027-01-08 17:16:01.841381+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbab-7567-ad02-4d26d0c22b6b', 'orders', NULL, '\x7075626c6973686564', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 2, NULL, '2027-01-08 17:16:01.835634+00', 1, '2027-01-08 17:16:02.096001+00', '2027-01-08 17:16:02.111302+00', NULL, NULL, false, '2027-01-08 17:16:02.111302+00', '0-1', 'acme');
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb0-7eb0-b0f6-d849c5b9104e', 'orders', NULL, '\x64726f70706564', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 7, NULL, '2027-01-08 17:16:01.840988+00', 1, '2027-01-08 17:16:02.096001+00', '2027-01-08 17:16:02.111302+00', 'dropped: NAMESPACE_DELETED: created_at is refused: namespace is deleted: "gone" was deleted after this was written', NULL, false, '2027-01-08 17:16:02.111302+00', NULL, 'gone');
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb1-782f-947e-8c62194bc5a8', 'orders', NULL, '\x616273656e74', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 10, NULL, '2027-01-08 17:16:01.84158+00', 1, NULL, '2027-01-08 17:16:02.361302+00', 'NAMESPACE_NOT_FOUND: namespace is refused: namespace not found: "future"', NULL, false, NULL, NULL, 'future');
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb1-7b98-a417-aaece1862ba2', 'orders', NULL, '\x73757370656e646564', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 11, NULL, '2027-01-08 17:16:01.841812+00', 1, NULL, '2027-01-08 17:16:02.361302+00', 'suspended: NAMESPACE_NOT_FOUND: namespace is refused: namespace not found: "suspended" is deleted', NULL, false, NULL, NULL, 'suspended');
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb0-72fc-affc-1c894e676e3f', 'orders', NULL, '\x7363686564756c6564', '', 'k', '{}', '', '', '', '', '{}', '2027-01-09 17:16:01+00', NULL, 4, NULL, '2027-01-08 17:16:01.840298+00', 1, '2027-01-08 17:16:02.143082+00', '2027-01-08 17:16:02.157502+00', NULL, NULL, false, '2027-01-08 17:16:02.157502+00', 'msg_048sekssv96bd680000t5xjcvkjzzzr000000000000fmw5w', NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dbb0-7b00-8834-2fb747eec820', 'orders', NULL, '\x65787069726564', '', 'k', '{}', '', '', '', '', '{}', NULL, '2027-01-08 17:16:00.829409+00', 6, NULL, '2027-01-08 17:16:01.840758+00', 1, '2027-01-08 17:16:02.143082+00', '2027-01-08 17:16:02.157502+00', 'expired: INVALID_DELIVERY_WINDOW: the times of the delivery are out of bounds: expire_at is not later than deliver_at and the time of acceptance', NULL, false, '2027-01-08 17:16:02.157502+00', NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd11-7f5e-b35c-c4fc87e7ef71', NULL, 'hook', '\x6661696c696e67', '', '', '{}', '', '', '', '', '{"x-tenant": "a"}', NULL, NULL, 12, 'destination/hook', '2027-01-08 17:16:02.194105+00', 1, '2027-01-08 17:16:02.20107+00', '2027-01-08 17:16:02.455231+00', 'LANE_BACKLOG_FULL: the backlog is full: destination hook holds its maximum of 1 messages', NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd24-7a54-a8bc-7a7181167710', 'orders', NULL, '\x636c61696d6564', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 13, 'stream/orders', '2027-01-08 17:16:02.212803+00', 1, '2027-01-08 17:16:02.220952+00', '2027-01-08 17:16:03.220952+00', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd4b-7e13-b3af-aa88349de52b', 'orders', NULL, '\x77616974696e67', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 14, 'stream/orders', '2027-01-08 17:16:02.252069+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd4c-765b-a1c9-44dbb79ee1a5', 'orders', NULL, '\x77616974696e67', '', 'k', '{}', '', '', '', '', '{}', NULL, NULL, 15, NULL, '2027-01-08 17:16:02.252624+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, 'acme');
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd4c-7ef6-8fdc-3474805580a7', 'orders', NULL, '\x64656c61796564', '', 'k', '{}', '', '', '', '', '{}', '2027-01-09 17:16:02+00', NULL, 16, NULL, '2027-01-08 17:16:02.253014+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd4d-7309-9ac3-5947c90dc6fd', 'orders', NULL, '\x6578706972696e67', '', 'k', '{}', '', '', '', '', '{}', NULL, '2027-01-09 17:16:02+00', 17, NULL, '2027-01-08 17:16:02.253242+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox (id, stream, destination, payload, content_type, ordering_key, attributes, traceparent, tracestate, event_type, origin_stream, headers, deliver_at, expire_at, seq, target, created_at, tries, first_tried_at, next_try_at, last_error, parked_at, possible_duplicate, published_at, published_id, namespace) OVERRIDING SYSTEM VALUE VALUES ('01a2f64c-dd4d-7646-ab19-45274beecd71', 'orders', NULL, '\x6f766572647565', '', 'k', '{}', '', '', '', '', '{}', NULL, '2027-01-08 17:16:01.251634+00', 18, NULL, '2027-01-08 17:16:02.253441+00', 0, NULL, '-infinity', NULL, NULL, false, NULL, NULL, NULL);
INSERT INTO public.sealane_outbox_relays (namespace, seen_at) VALUES ('default', '2027-01-08 17:16:02.063656+00');
INSERT INTO public.sealane_outbox_relays (namespace, seen_at) VALUES ('*', '2027-01-08 17:16:02.064169+00');
SELECT pg_catalog.setval('public.sealane_outbox_seq_seq', 18, true);
ALTER TABLE public.sealane_outbox
    ADD CONSTRAINT headers_need_a_destination CHECK (((stream IS NULL) OR (headers = '{}'::jsonb))) NOT VALID;
ALTER TABLE public.sealane_outbox
    ADD CONSTRAINT namespace_is_a_valid_name CHECK (((namespace ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$'::text) AND (length(namespace) <= 63))) NOT VALID;
ALTER TABLE ONLY public.sealane_outbox
    ADD CONSTRAINT sealane_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.sealane_outbox_relays
    ADD CONSTRAINT sealane_outbox_relays_pkey PRIMARY KEY (namespace);
ALTER TABLE public.sealane_outbox
    ADD CONSTRAINT trigger_sealane_outbox_check_is_enabled CHECK (((target IS NOT NULL) = ((namespace IS NULL) AND ((stream IS NULL) OR ((deliver_at IS NULL) AND (expire_at IS NULL)))))) NOT VALID;
CREATE INDEX sealane_outbox_ended ON public.sealane_outbox USING btree (seq) WHERE ((published_at IS NOT NULL) AND (published_id IS NULL));
CREATE INDEX sealane_outbox_flagged ON public.sealane_outbox USING btree (seq) WHERE possible_duplicate;
CREATE INDEX sealane_outbox_keyed ON public.sealane_outbox USING btree (target, ordering_key, seq) WHERE ((published_at IS NULL) AND (ordering_key <> ''::text));
CREATE INDEX sealane_outbox_named_keyed ON public.sealane_outbox USING btree ((((COALESCE(namespace, ''::text) || '/'::text) || COALESCE(('stream/'::text || stream), ('destination/'::text || destination)))), ordering_key, seq) WHERE ((target IS NULL) AND (published_at IS NULL) AND (ordering_key <> ''::text));
CREATE INDEX sealane_outbox_named_unkeyed ON public.sealane_outbox USING btree ((((COALESCE(namespace, ''::text) || '/'::text) || COALESCE(('stream/'::text || stream), ('destination/'::text || destination)))), next_try_at, seq) WHERE ((target IS NULL) AND (published_at IS NULL) AND (ordering_key = ''::text) AND (parked_at IS NULL));
CREATE INDEX sealane_outbox_parked ON public.sealane_outbox USING btree (seq) WHERE (parked_at IS NOT NULL);
CREATE INDEX sealane_outbox_published ON public.sealane_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);
CREATE INDEX sealane_outbox_unkeyed ON public.sealane_outbox USING btree (target, next_try_at, seq) WHERE ((published_at IS NULL) AND (ordering_key = ''::text) AND (parked_at IS NULL));
CREATE TRIGGER sealane_outbox_check BEFORE INSERT OR UPDATE OF namespace, stream, destination, deliver_at, expire_at ON public.sealane_outbox FOR EACH ROW EXECUTE FUNCTION public.sealane_outbox_check();
ALTER TABLE public.sealane_outbox ENABLE ALWAYS TRIGGER sealane_outbox_check;
CREATE TRIGGER sealane_outbox_notify AFTER INSERT ON public.sealane_outbox FOR EACH STATEMENT EXECUTE FUNCTION public.sealane_outbox_notify();
CREATE POLICY like_the_outbox ON public.sealane_outbox_relays USING (has_any_column_privilege('sealane_outbox'::text, 'SELECT'::text)) WITH CHECK (has_any_column_privilege('sealane_outbox'::text, 'UPDATE'::text));
ALTER TABLE public.sealane_outbox_relays ENABLE ROW LEVEL SECURITY;
REVOKE USAGE ON SCHEMA public FROM PUBLIC;
GRANT SELECT,INSERT ON TABLE public.sealane_outbox_relays TO PUBLIC;
GRANT UPDATE(seen_at) ON TABLE public.sealane_outbox_relays TO PUBLIC;
