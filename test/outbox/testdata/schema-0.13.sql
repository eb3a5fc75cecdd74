-- Sealane's transactional outbox, for PostgreSQL 13 or later. Running this again changes nothing, except that it
-- updates the trigger function of an earlier release.
DO $schema$
DECLARE
  -- PostgreSQL commits transactions that notify one at a time. So of those that began in the same tenth of a second,
  -- one notifies for all that overlap with it. A relay looks again several times after a notification.
  create_function CONSTANT text := $function$
  CREATE OR REPLACE FUNCTION sealane_outbox_notify() RETURNS trigger LANGUAGE plpgsql AS $notify$
  BEGIN
    IF pg_try_advisory_xact_lock(hashtext('sealane_outbox'), ((date_part('epoch', now()) * 10)::bigint % 86400)::int) THEN
      NOTIFY sealane_outbox;
    END IF;
    RETURN NULL;
  END $notify$
  $function$;
BEGIN
  -- Several instances of an application may start at once.
  PERFORM pg_advisory_xact_lock(hashtext('sealane_outbox'));
  -- Above READ COMMITTED, a query of pg_tables would miss a table that was created during the wait for that lock.
  IF EXISTS (
    SELECT FROM pg_namespace
    WHERE nspname = current_schema() AND to_regclass(quote_ident(current_schema()) || '.sealane_outbox') IS NOT NULL
  ) THEN
    -- A function that somebody has edited stays as it is.
    IF EXISTS (
      SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
      WHERE nspname = current_schema() AND proname = 'sealane_outbox_notify'
        AND regexp_replace(prosrc, '[[:space:]]', '', 'g') = 'BEGINNOTIFYsealane_outbox;RETURNNULL;END'
    ) THEN
      BEGIN
        EXECUTE create_function;
      EXCEPTION WHEN insufficient_privilege OR read_only_sql_transaction THEN
        RAISE WARNING 'sealane_outbox_notify still notifies at every commit: %', SQLERRM;
      END;
    END IF;
    RETURN;
  END IF;

  CREATE TABLE sealane_outbox (
    -- Written by the application.
    id            uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    stream        text,
    destination   text,
    payload       bytea NOT NULL DEFAULT '',
    content_type  text NOT NULL DEFAULT '',
    ordering_key  text COLLATE "C" NOT NULL DEFAULT '',
    attributes    jsonb NOT NULL DEFAULT '{}',
    traceparent   text NOT NULL DEFAULT '',
    tracestate    text NOT NULL DEFAULT '',
    event_type    text NOT NULL DEFAULT '',
    origin_stream text NOT NULL DEFAULT '',
    headers       jsonb NOT NULL DEFAULT '{}',
    deliver_at    timestamptz,
    expire_at     timestamptz,

    -- Written by the database and the relay.
    seq                bigint GENERATED ALWAYS AS IDENTITY,
    target             text COLLATE "C"
                       GENERATED ALWAYS AS (coalesce('stream/' || stream, 'destination/' || destination)) STORED,
    created_at         timestamptz NOT NULL DEFAULT clock_timestamp(),
    tries              integer NOT NULL DEFAULT 0,
    first_tried_at     timestamptz,
    next_try_at        timestamptz NOT NULL DEFAULT '-infinity',
    last_error         text,
    parked_at          timestamptz,
    possible_duplicate boolean NOT NULL DEFAULT false,
    published_at       timestamptz,
    published_id       text,

    -- The relay can read every row that passes these, in bounded memory. Sealane checks the rest.
    CONSTRAINT either_stream_or_destination CHECK (num_nonnulls(stream, destination) = 1),
    CONSTRAINT stream_or_destination_is_a_valid_name CHECK (
      coalesce(stream, destination) ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' AND length(coalesce(stream, destination)) <= 63),
    CONSTRAINT event_type_and_origin_stream_need_a_stream CHECK (
      destination IS NULL OR event_type = '' AND origin_stream = ''),
    CONSTRAINT headers_deliver_at_and_expire_at_need_a_destination CHECK (
      stream IS NULL OR headers = '{}' AND deliver_at IS NULL AND expire_at IS NULL),
    CONSTRAINT payload_at_most_16_mib CHECK (octet_length(payload) <= 16777216),
    CONSTRAINT ordering_key_at_most_255_bytes CHECK (octet_length(ordering_key) <= 255),
    CONSTRAINT content_type_event_type_origin_stream_at_most_255_bytes CHECK (
      greatest(octet_length(content_type), octet_length(event_type), octet_length(origin_stream)) <= 255),
    CONSTRAINT traceparent_and_tracestate_at_most_512_bytes CHECK (
      greatest(octet_length(traceparent), octet_length(tracestate)) <= 512),
    CONSTRAINT attributes_is_an_object_of_strings_at_most_16_kib CHECK (
      jsonb_typeof(attributes) = 'object' AND NOT attributes @? 'strict $.* ? (@.type() != "string")'
      AND octet_length(attributes::text) <= 16384),
    CONSTRAINT headers_is_an_object_of_strings_at_most_16_kib CHECK (
      jsonb_typeof(headers) = 'object' AND NOT headers @? 'strict $.* ? (@.type() != "string")'
      AND octet_length(headers::text) <= 16384),
    CONSTRAINT times_are_finite CHECK (isfinite(deliver_at) AND isfinite(expire_at) AND isfinite(created_at))
  ) WITH (autovacuum_vacuum_scale_factor = 0.02);

  -- Each of the relay's queries fits just one of these, so stale statistics cannot make it use the wrong one.
  CREATE INDEX sealane_outbox_keyed ON sealane_outbox (target, ordering_key, seq)
    WHERE published_at IS NULL AND ordering_key <> '';
  CREATE INDEX sealane_outbox_unkeyed ON sealane_outbox (target, next_try_at, seq)
    WHERE published_at IS NULL AND ordering_key = '' AND parked_at IS NULL;
  CREATE INDEX sealane_outbox_parked ON sealane_outbox (seq) WHERE parked_at IS NOT NULL;
  CREATE INDEX sealane_outbox_flagged ON sealane_outbox (seq) WHERE possible_duplicate;
  CREATE INDEX sealane_outbox_published ON sealane_outbox (published_at) WHERE published_at IS NOT NULL;

  EXECUTE create_function;
  CREATE TRIGGER sealane_outbox_notify AFTER INSERT ON sealane_outbox
    FOR EACH STATEMENT EXECUTE FUNCTION sealane_outbox_notify();
END $schema$;
