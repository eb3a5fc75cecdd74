-- Sealane's transactional outbox, for PostgreSQL 13 or later. It creates the table, or brings that of an earlier release
-- up to date without rewriting it. Running it again changes nothing.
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
  is_new boolean := false;
  callers_lock_timeout CONSTANT text := current_setting('lock_timeout');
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
  ELSE
    is_new := true;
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
      target             text COLLATE "C",
      created_at         timestamptz NOT NULL DEFAULT clock_timestamp(),
      tries              integer NOT NULL DEFAULT 0,
      first_tried_at     timestamptz,
      next_try_at        timestamptz NOT NULL DEFAULT '-infinity',
      last_error         text,
      parked_at          timestamptz,
      possible_duplicate boolean NOT NULL DEFAULT false,
      published_at       timestamptz,
      published_id       text,

      -- The relay can read every row that passes these, in bounded memory. sealane_outbox_check checks the rest.
      CONSTRAINT either_stream_or_destination CHECK (num_nonnulls(stream, destination) = 1),
      CONSTRAINT stream_or_destination_is_a_valid_name CHECK (
        coalesce(stream, destination) ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' AND length(coalesce(stream, destination)) <= 63),
      CONSTRAINT event_type_and_origin_stream_need_a_stream CHECK (
        destination IS NULL OR event_type = '' AND origin_stream = ''),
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
  END IF;

  -- The rest adds namespaces, and times for streams. A table without them still has a generated column target.
  IF NOT is_new AND NOT EXISTS (
    SELECT FROM pg_attribute WHERE attrelid = 'sealane_outbox'::regclass AND attname = 'target' AND attgenerated <> ''
  ) THEN
    RETURN;
  END IF;
  BEGIN
    -- This lock stops autovacuum, and no insert.
    SET LOCAL lock_timeout = '5s';
    LOCK TABLE sealane_outbox IN SHARE UPDATE EXCLUSIVE MODE;
    -- Inserts queue behind a wait for the exclusive lock, so each wait is short.
    FOR try IN 1..15 LOOP
      BEGIN
        PERFORM set_config('lock_timeout', (40 * try)::text, true);
        LOCK TABLE sealane_outbox;
        EXIT;
      EXCEPTION WHEN lock_not_available THEN
        IF try = 15 THEN RAISE; END IF;
        PERFORM pg_sleep(0.4);
      END;
    END LOOP;
    PERFORM set_config('lock_timeout', callers_lock_timeout, true);

    -- A relay of release 0.13 or earlier finds rows by their target, and would publish them into its own namespace, and
    -- to a stream without their times. So a row with a namespace has no target, nor has a stream's row with a time.
    -- Every existing row meets these constraints, and need not be read.
    ALTER TABLE sealane_outbox
      ADD COLUMN namespace text COLLATE "C",
      ALTER COLUMN target DROP EXPRESSION IF EXISTS,
      DROP CONSTRAINT IF EXISTS headers_deliver_at_and_expire_at_need_a_destination,
      ADD CONSTRAINT headers_need_a_destination CHECK (stream IS NULL OR headers = '{}') NOT VALID,
      ADD CONSTRAINT namespace_is_a_valid_name CHECK (
        namespace ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' AND length(namespace) <= 63) NOT VALID,
      ADD CONSTRAINT trigger_sealane_outbox_check_is_enabled CHECK ((target IS NOT NULL) = (
        namespace IS NULL AND (stream IS NULL OR deliver_at IS NULL AND expire_at IS NULL))) NOT VALID;

    -- These checks are no constraints, because a constraint would also fail the relay's updates of an older row.
    CREATE OR REPLACE FUNCTION sealane_outbox_check() RETURNS trigger LANGUAGE plpgsql AS $check$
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
    END $check$;
    CREATE TRIGGER sealane_outbox_check
      BEFORE INSERT OR UPDATE OF namespace, stream, destination, deliver_at, expire_at ON sealane_outbox
      FOR EACH ROW EXECUTE FUNCTION sealane_outbox_check();
    ALTER TABLE sealane_outbox ENABLE ALWAYS TRIGGER sealane_outbox_check;

    -- Relays note here which namespaces they serve, and when they last ran while rows were waiting. The policy gives
    -- each role the rights that it has on the outbox, so a relay needs no further grant.
    EXECUTE format('DROP TABLE IF EXISTS %I.sealane_outbox_relays', current_schema());
    CREATE TABLE sealane_outbox_relays (namespace text PRIMARY KEY, seen_at timestamptz NOT NULL DEFAULT now());
    ALTER TABLE sealane_outbox_relays ENABLE ROW LEVEL SECURITY;
    CREATE POLICY like_the_outbox ON sealane_outbox_relays USING (has_any_column_privilege('sealane_outbox', 'SELECT'))
      WITH CHECK (has_any_column_privilege('sealane_outbox', 'UPDATE'));
    GRANT SELECT, INSERT, UPDATE (seen_at) ON sealane_outbox_relays TO PUBLIC;

    -- Inserts wait while this statement builds an index. `sealane outbox init` indexes a larger table concurrently.
    IF pg_relation_size('sealane_outbox') > 16 * 1024 * 1024 THEN
      RAISE WARNING 'sealane_outbox needs new indexes, which `sealane outbox init` builds';
      RETURN;
    END IF;
    CREATE INDEX sealane_outbox_named_keyed ON sealane_outbox
      ((coalesce(namespace, '') || '/' || coalesce('stream/' || stream, 'destination/' || destination)),
        ordering_key, seq)
      WHERE target IS NULL AND published_at IS NULL AND ordering_key <> '';
    CREATE INDEX sealane_outbox_named_unkeyed ON sealane_outbox
      ((coalesce(namespace, '') || '/' || coalesce('stream/' || stream, 'destination/' || destination)),
        next_try_at, seq)
      WHERE target IS NULL AND published_at IS NULL AND ordering_key = '' AND parked_at IS NULL;
    CREATE INDEX sealane_outbox_ended ON sealane_outbox (seq) WHERE published_at IS NOT NULL AND published_id IS NULL;
  EXCEPTION WHEN insufficient_privilege OR read_only_sql_transaction OR lock_not_available OR duplicate_column THEN
    -- An application that runs this at its start goes on working with the table as it is.
    RAISE WARNING 'sealane_outbox was not brought up to date: %', SQLERRM USING ERRCODE = SQLSTATE;
  END;
END $schema$;
