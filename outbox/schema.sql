-- Sealane's transactional outbox, for PostgreSQL 13 or later. It creates the table, or brings that of an earlier release
-- up to date without rewriting it. If it cannot, it changes nothing: it warns, or fails if there is no table.
DO $schema$
DECLARE
  -- Whether the subscribers of each logical publication that includes the outbox have been upgraded.
  subscribers_ready CONSTANT boolean := false;
  functions CONSTANT text[] := ARRAY['sealane_outbox_notify()', 'sealane_outbox_versions()', 'sealane_outbox_hold()',
    'sealane_outbox_check()', 'sealane_outbox_guard()'];
  callers_settings CONSTANT jsonb := (
    SELECT jsonb_object_agg(name, setting) FROM pg_settings
    WHERE name IN ('search_path', 'client_min_messages', 'lock_timeout', 'transaction_timeout'));
  outbox regclass;
  outbox_owner regrole;
  home regnamespace; -- the schema of the table
  former_home regnamespace;
  is_new boolean;
  lacks_namespaces boolean;
  lacks_columns boolean;
  last_old_column smallint;
  refusal text;
  command text;
BEGIN
SET LOCAL client_min_messages = warning;
-- This timeout would end the session. The waits below have their own limits.
PERFORM set_config(key, '0', true) FROM jsonb_each(callers_settings) WHERE key = 'transaction_timeout';
-- Every way out of this block leads to the statement that restores the caller's settings.
<<work>>
BEGIN
  <<upgrade>>
  BEGIN
    -- Several instances of an application may start at once.
    SET LOCAL lock_timeout = '1min';
    PERFORM pg_advisory_xact_lock(hashtext('sealane_outbox'));
    SET LOCAL lock_timeout = '5s';
    -- Above READ COMMITTED, queries of the catalog miss what another instance has done during that wait. to_regclass
    -- sees it.
    EXIT work WHEN EXISTS (
      SELECT FROM unnest('{sealane_outbox,sealane_outbox_state}'::text[]) name
      WHERE to_regclass(name) IS NOT NULL AND NOT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass(name)));

    SELECT oid, relowner, relnamespace INTO outbox, outbox_owner, home
    FROM pg_class WHERE oid = to_regclass('sealane_outbox');
    is_new := NOT FOUND;
    home := coalesce(home, quote_ident(current_schema())::regnamespace);
    IF home IS NULL THEN
      RAISE 'the search path has no schema in which to create sealane_outbox';
    END IF;
    PERFORM set_config('search_path', home || ', pg_temp', true);
    -- Before namespaces, target was a generated column.
    SELECT count(*) FILTER (WHERE attname = 'target' AND attgenerated = '') = 0,
      count(*) FILTER (WHERE attname = 'published_event_id') = 0, max(attnum)
    INTO lacks_namespaces, lacks_columns, last_old_column FROM pg_attribute WHERE attrelid = outbox;
    EXIT upgrade WHEN NOT lacks_columns AND to_regclass(home || '.sealane_outbox_state') IS NOT NULL;

    refusal := CASE
      WHEN current_setting('transaction_read_only')::boolean
        THEN 'the transaction is read-only; connect to the primary, without default_transaction_read_only'
      WHEN NOT pg_has_role(outbox_owner, 'USAGE') THEN format('run this as the table''s owner, %s', outbox_owner)
      WHEN NOT has_schema_privilege(home, 'CREATE')
        THEN format('the role %I lacks the privilege CREATE on the schema %s', current_user, home)
      WHEN is_new THEN (
        SELECT format('the outbox was renamed to %s; rename it back, drop it, or move it to another schema',
          indrelid::regclass)
        FROM pg_index WHERE indexrelid = to_regclass('sealane_outbox_keyed'))
      WHEN EXISTS (SELECT FROM pg_class WHERE oid = outbox AND relkind <> 'r')
        OR EXISTS (SELECT FROM pg_inherits WHERE outbox IN (inhrelid, inhparent))
        THEN 'it must be an ordinary table, without partitions or inheritance'
      WHEN NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = outbox AND attname = 'possible_duplicate')
        THEN 'the table of that name is not Sealane''s'
    END;
    IF refusal IS NOT NULL THEN
      RAISE '%', refusal;
    END IF;

    IF is_new THEN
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
      SELECT oid, relowner INTO outbox, outbox_owner FROM pg_class WHERE oid = 'sealane_outbox'::regclass;
    END IF;

    -- ALTER TABLE ... SET SCHEMA leaves the other objects behind. They follow, unless another outbox uses them now.
    SELECT pronamespace INTO former_home FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
    WHERE tgrelid = outbox AND tgname IN ('sealane_outbox_check', 'sealane_outbox_notify') ORDER BY tgname LIMIT 1;
    IF former_home <> home AND to_regclass(former_home || '.sealane_outbox') IS NULL THEN
      FOR command IN
        SELECT format('TABLE IF EXISTS %s.sealane_outbox_%s', former_home, name)
        FROM unnest('{state,relays}'::text[]) name
        UNION ALL SELECT format('FUNCTION %s.%s', former_home, name)
        FROM unnest(functions) name WHERE to_regprocedure(former_home || '.' || name) IS NOT NULL
      LOOP
        EXECUTE format('ALTER %s SET SCHEMA %s', command, home);
      END LOOP;
    END IF;

    -- Relays note here which namespaces they serve, and when they last ran while rows were waiting. The row '*' also
    -- names the cluster that owns the outbox. What a dropped outbox has left behind says nothing about this one.
    IF lacks_namespaces THEN
      EXECUTE format('DROP VIEW IF EXISTS %1$s.sealane_outbox_state; DROP TABLE IF EXISTS %1$s.sealane_outbox_relays', home);
    END IF;
    CREATE TABLE IF NOT EXISTS sealane_outbox_relays (
      namespace text PRIMARY KEY, seen_at timestamptz NOT NULL DEFAULT now());

    -- A subscription stops, for all its tables, at a change of a table or column that the subscriber lacks. Both tables
    -- exist by now, so this also finds the publications of all tables or of a schema.
    SELECT string_agg(DISTINCT pubname, ', ') INTO refusal FROM pg_publication_tables
    WHERE quote_ident(schemaname) = home::text AND tablename IN ('sealane_outbox', 'sealane_outbox_relays');
    IF refusal IS NOT NULL AND NOT subscribers_ready THEN
      RAISE 'the subscribers of the publication % would stop; upgrade each subscriber first with '
        '`sealane outbox init`, and then run `sealane outbox init --subscribers-ready` here', refusal;
    END IF;

    -- This lock stops autovacuum, and no insert.
    LOCK TABLE sealane_outbox IN SHARE UPDATE EXCLUSIVE MODE;
    -- Inserts queue behind a wait for the exclusive lock, so each wait is short, and so is every later one.
    FOR try IN 1..15 LOOP
      BEGIN
        PERFORM set_config('lock_timeout', (40 * try)::text, true);
        LOCK TABLE sealane_outbox_relays, sealane_outbox;
        EXIT;
      EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        IF try = 15 THEN RAISE; END IF;
        PERFORM pg_sleep(0.4);
      END;
    END LOOP;

    IF lacks_namespaces THEN
      -- A relay of release 0.13 or earlier finds rows by their target, and would publish them into its own namespace,
      -- and to a stream without their times. So a row with a namespace has no target, nor has a stream's row with a
      -- time. Every existing row meets these constraints, and need not be read.
      ALTER TABLE sealane_outbox
        ADD COLUMN namespace text COLLATE "C",
        ALTER COLUMN target DROP EXPRESSION IF EXISTS,
        DROP CONSTRAINT IF EXISTS headers_deliver_at_and_expire_at_need_a_destination,
        ADD CONSTRAINT headers_need_a_destination CHECK (stream IS NULL OR headers = '{}') NOT VALID,
        ADD CONSTRAINT namespace_is_a_valid_name CHECK (
          namespace ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' AND length(namespace) <= 63) NOT VALID,
        ADD CONSTRAINT trigger_sealane_outbox_check_is_enabled CHECK ((target IS NOT NULL) = (
          namespace IS NULL AND (stream IS NULL OR deliver_at IS NULL AND expire_at IS NULL))) NOT VALID;
    END IF;

    IF lacks_columns THEN
      -- A relay of release 0.14 or earlier would publish a row without its versions. So the next_try_at of such a row is
      -- always 1,000 years ahead, and -infinity counts as the epoch. For that relay the row is never due, and holds back
      -- the later rows of its ordering key. Newer relays subtract the 1,000 years.
      ALTER TABLE sealane_outbox
        ADD COLUMN versions jsonb,
        ADD COLUMN versions_bytes integer NOT NULL DEFAULT 0,
        ADD CONSTRAINT trigger_sealane_outbox_versions_is_enabled CHECK (
          versions IS NULL OR next_try_at > '2900-01-01 00:00Z') NOT VALID;
      -- A row that cancels or reschedules another is a change. due_at replaces deliver_at for the retention of a
      -- published row, which must stay as it was sent. lost_id is the ID of a row that a restore of Sealane has lost.
      -- Earlier relays would leave that out, so it hides the row from them as versions does.
      ALTER TABLE sealane_outbox
        ADD COLUMN cancels uuid,
        ADD COLUMN reschedules uuid,
        ADD COLUMN due_at timestamptz,
        ADD COLUMN published_event_id text,
        ADD COLUMN lost_id text,
        DROP CONSTRAINT IF EXISTS either_stream_or_destination,
        ADD CONSTRAINT either_stream_or_destination CHECK (
          num_nonnulls(stream, destination, cancels, reschedules) = 1) NOT VALID;

      -- Earlier relays select *, so a role that was granted every column by name needs the new ones too.
      FOR command IN
        SELECT DISTINCT format('GRANT SELECT (%I) ON sealane_outbox TO %s', added.attname,
          coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
        FROM pg_attribute added JOIN pg_attribute granted USING (attrelid), aclexplode(granted.attacl)
        WHERE attrelid = outbox AND added.attnum > last_old_column AND privilege_type = 'SELECT' AND true = ALL (
          SELECT has_column_privilege(grantee, outbox, attnum, 'SELECT') FROM pg_attribute
          WHERE attrelid = outbox AND attnum BETWEEN 1 AND last_old_column AND NOT attisdropped)
      LOOP
        EXECUTE command;
      END LOOP;

      -- Supabase grants each new table to the roles of its public API. A policy for such a role shows that its
      -- inserts are intended.
      FOR command IN
        SELECT format('REVOKE %s ON sealane_outbox FROM %I CASCADE', string_agg(DISTINCT privilege_type, ', '), rolname)
        FROM (
          SELECT relacl FROM pg_class WHERE oid = outbox UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = outbox
        ) lists, aclexplode(relacl) JOIN pg_roles r ON r.oid = grantee
        WHERE rolname IN ('anon', 'authenticated') AND grantee <> outbox_owner AND NOT (
          privilege_type = 'INSERT' AND EXISTS (SELECT FROM pg_policy WHERE polrelid = outbox AND grantee = ANY (polroles)))
        GROUP BY rolname
      LOOP
        EXECUTE command;
        IF NOT is_new THEN
          RAISE WARNING 'sealane_outbox was open to a role of Supabase''s public API, so this has run: %', command;
        END IF;
      END LOOP;
    END IF;

    -- PostgreSQL commits transactions that notify one at a time. So of those that began in the same tenth of a second,
    -- one notifies for all that overlap with it. A relay looks again several times after a notification. A function
    -- that somebody has edited stays as it is.
    IF is_new OR EXISTS (
      SELECT FROM pg_proc WHERE oid = to_regprocedure('sealane_outbox_notify()')
        AND regexp_replace(prosrc, '[[:space:]]', '', 'g') = 'BEGINNOTIFYsealane_outbox;RETURNNULL;END'
    ) THEN
      CREATE OR REPLACE FUNCTION sealane_outbox_notify() RETURNS trigger LANGUAGE plpgsql AS $notify$
      BEGIN
        IF pg_try_advisory_xact_lock(hashtext('sealane_outbox'), ((date_part('epoch', now()) * 10)::bigint % 86400)::int) THEN
          NOTIFY sealane_outbox;
        END IF;
        RETURN NULL;
      END $notify$;
    END IF;
    IF is_new THEN
      CREATE TRIGGER sealane_outbox_notify AFTER INSERT ON sealane_outbox
        FOR EACH STATEMENT EXECUTE FUNCTION sealane_outbox_notify();
    END IF;

    CREATE OR REPLACE FUNCTION sealane_outbox_versions() RETURNS trigger LANGUAGE plpgsql AS $versions$
    DECLARE
      problem text;
      -- The other columns of a replicated or restored row may have changed since its versions were checked.
      is_copy CONSTANT boolean :=
        TG_OP = 'INSERT' AND NEW.created_at < now() OR current_setting('session_replication_role') = 'replica';
    BEGIN
      NEW.versions := nullif(NEW.versions, '{}');
      IF num_nonnulls(NEW.versions, NEW.lost_id) > 0 AND NEW.next_try_at < '2900-01-01 00:00Z' THEN
        NEW.next_try_at := greatest(NEW.next_try_at, 'epoch') + interval '8766000h';
      END IF;
      IF NEW.versions IS NOT DISTINCT FROM OLD.versions THEN
        RETURN NEW;
      END IF;
      NEW.versions_bytes := coalesce(octet_length(NEW.versions::text), 0);
      IF NOT is_copy AND (NEW.stream IS NULL OR NEW.event_type = '') THEN
        problem := 'versions needs a stream and an event_type';
      ELSIF jsonb_typeof(NEW.versions) <> 'object' OR NEW.versions @? 'strict $.* ? (@.type() != "string")' THEN
        problem := 'versions must be an object of payloads in base64';
      ELSE
        SELECT CASE
          WHEN count(*) > 64 OR bool_or(key !~ '^[!-)+-~]{1,255}$')
            THEN 'versions may have 64 event types, of up to 255 bytes of printable ASCII without spaces and *'
          WHEN bool_or(base64 !~ '^[A-Za-z0-9+/]*={0,2}$' OR octet_length(base64) % 4 <> 0)
            THEN 'versions must be an object of payloads in base64'
          WHEN sum(octet_length(rtrim(base64, '=')) * 3::bigint / 4)
            + CASE WHEN is_copy THEN 0 ELSE octet_length(NEW.payload) END > 16777216
            THEN 'versions and payload may have 16 MiB together'
        END INTO problem FROM jsonb_each_text(NEW.versions), replace(value, E'\n', '') base64;
      END IF;
      IF problem IS NOT NULL THEN
        RAISE check_violation USING MESSAGE = 'sealane_outbox: ' || problem, COLUMN = 'versions';
      END IF;
      RETURN NEW;
    END $versions$;
    DROP TRIGGER IF EXISTS sealane_outbox_versions ON sealane_outbox;
    CREATE TRIGGER sealane_outbox_versions BEFORE INSERT OR UPDATE OF versions, next_try_at ON sealane_outbox
      FOR EACH ROW WHEN (NEW.versions IS NOT NULL OR NEW.lost_id IS NOT NULL) EXECUTE FUNCTION sealane_outbox_versions();
    ALTER TABLE sealane_outbox ENABLE ALWAYS TRIGGER sealane_outbox_versions;

    -- No relay of any release can claim a row while a change of it waits. The row is put off, so that it does not stay
    -- at the head of its queue.
    CREATE OR REPLACE FUNCTION sealane_outbox_hold() RETURNS trigger LANGUAGE plpgsql
    SET search_path = pg_catalog, pg_temp AS $hold$
    DECLARE
      changed_at timestamptz;
    BEGIN
      -- The session's search path may lack the table. The SET clause above undoes this at the function's end.
      PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA) || ', pg_temp', true);
      SELECT created_at INTO changed_at FROM sealane_outbox
      WHERE target = '' AND ordering_key = OLD.id::text AND published_at IS NULL AND ordering_key <> '' LIMIT 1;
      IF NOT FOUND THEN
        RETURN NEW;
      END IF;
      UPDATE sealane_outbox SET next_try_at = now() + least(interval '1s' + (now() - changed_at), '1min') / 4
      WHERE id = OLD.id;
      RETURN NULL;
    END $hold$;
    DROP TRIGGER IF EXISTS sealane_outbox_hold ON sealane_outbox;
    CREATE TRIGGER sealane_outbox_hold BEFORE UPDATE OF tries ON sealane_outbox
      FOR EACH ROW WHEN (NEW.tries > OLD.tries AND current_setting('sealane.changes_wait', true) IS DISTINCT FROM 'false')
        EXECUTE FUNCTION sealane_outbox_hold();

    -- These checks are no constraints, because a constraint would also fail the relay's updates of an older row.
    CREATE OR REPLACE FUNCTION sealane_outbox_check() RETURNS trigger LANGUAGE plpgsql AS $check$
    DECLARE
      problem text;
    BEGIN
      -- A change has the empty target, which no relay of release 0.14 or earlier lists. The changes of one row keep
      -- their order, and are found through the index sealane_outbox_keyed.
      IF num_nonnulls(NEW.cancels, NEW.reschedules) > 0 THEN
        problem := CASE
          WHEN num_nonnulls(NEW.stream, NEW.destination, NEW.cancels, NEW.reschedules) > 1
            THEN 'cancels and reschedules exclude each other, a stream and a destination'
          WHEN NEW.cancels IS NOT NULL AND num_nonnulls(NEW.deliver_at, NEW.expire_at) > 0
            THEN 'cancels excludes deliver_at and expire_at'
          -- A name would look like a limit on whose row is changed. The column's default is none.
          WHEN NEW.namespace IS NOT NULL AND NOT EXISTS (
            SELECT FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
            WHERE adrelid = TG_RELID AND attname = 'namespace'
              AND starts_with(pg_get_expr(adbin, adrelid), quote_literal(NEW.namespace) || '::'))
            THEN 'namespace must be left out with cancels and reschedules, which name a row of any namespace'
        END;
        NEW.namespace := NULL;
        NEW.ordering_key := coalesce(NEW.cancels, NEW.reschedules)::text;
      END IF;
      NEW.target := CASE
        WHEN NEW.namespace IS NULL AND (NEW.stream IS NULL OR NEW.deliver_at IS NULL AND NEW.expire_at IS NULL)
        THEN coalesce('stream/' || NEW.stream, 'destination/' || NEW.destination, '') END;
      -- A restored or replicated row may be older than these checks. It needs a target all the same, because a table
      -- of release 0.13 or earlier hands over none.
      IF TG_OP = 'UPDATE' OR NEW.created_at < now() OR current_setting('session_replication_role') = 'replica' THEN
        RETURN NEW;
      END IF;
      problem := CASE
        WHEN problem IS NOT NULL THEN problem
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
      -- The event type of a submit is an attribute, in which form relays of every release pass it on.
      IF problem IS NULL AND NEW.destination IS NOT NULL AND NEW.event_type <> '' THEN
        IF NEW.attributes->>'event-type' <> NEW.event_type THEN
          problem := 'event_type differs from the attribute event-type, which carries it';
        END IF;
        NEW.attributes := NEW.attributes || jsonb_build_object('event-type', NEW.event_type);
        NEW.event_type := '';
      END IF;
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
    DROP TRIGGER IF EXISTS sealane_outbox_check ON sealane_outbox;
    CREATE TRIGGER sealane_outbox_check
      BEFORE INSERT OR UPDATE OF namespace, stream, destination, deliver_at, expire_at, cancels, reschedules
      ON sealane_outbox
      FOR EACH ROW EXECUTE FUNCTION sealane_outbox_check();
    ALTER TABLE sealane_outbox ENABLE ALWAYS TRIGGER sealane_outbox_check;

    ALTER TABLE sealane_outbox_relays
      DISABLE ROW LEVEL SECURITY, -- which makes pg_dump fail
      ADD COLUMN IF NOT EXISTS cluster text NOT NULL DEFAULT '',
      ADD COLUMN IF NOT EXISTS founded_as text NOT NULL DEFAULT '',
      ADD COLUMN IF NOT EXISTS in_memory boolean NOT NULL DEFAULT false,
      ADD COLUMN IF NOT EXISTS place text NOT NULL DEFAULT '',
      ADD COLUMN IF NOT EXISTS challenged_at timestamptz,
      ADD COLUMN IF NOT EXISTS challenger text,
      ADD COLUMN IF NOT EXISTS rivals text[] NOT NULL DEFAULT '{}',
      ADD COLUMN IF NOT EXISTS lost_from timestamptz,
      ADD COLUMN IF NOT EXISTS lost_until timestamptz;
    DROP POLICY IF EXISTS like_the_outbox ON sealane_outbox_relays;
    -- The view and the trigger give each role the rights that it has on the outbox, so a relay needs no further grant.
    -- The view looks the outbox up each time, because a dependency would keep that from being dropped.
    CREATE OR REPLACE VIEW sealane_outbox_state WITH (security_barrier) AS SELECT * FROM sealane_outbox_relays r
    WHERE EXISTS (
      SELECT FROM pg_class own JOIN pg_class outbox USING (relnamespace)
      WHERE own.oid = r.tableoid AND outbox.relname = 'sealane_outbox'
        AND has_any_column_privilege(outbox.oid, 'SELECT'));
    REVOKE ALL ON sealane_outbox_state FROM PUBLIC;
    GRANT SELECT, INSERT (namespace, seen_at),
      UPDATE (seen_at, cluster, founded_as, in_memory, place, challenged_at, challenger, rivals, lost_from, lost_until)
    ON sealane_outbox_state TO PUBLIC;
    CREATE OR REPLACE FUNCTION sealane_outbox_guard() RETURNS trigger LANGUAGE plpgsql
    SET search_path = pg_catalog, pg_temp AS $guard$
    BEGIN
      IF NOT has_any_column_privilege(quote_ident(TG_TABLE_SCHEMA) || '.sealane_outbox', 'UPDATE') THEN
        RAISE insufficient_privilege USING MESSAGE = 'permission denied for table sealane_outbox';
      END IF;
      RETURN NULL;
    END $guard$;
    DROP TRIGGER IF EXISTS sealane_outbox_guard ON sealane_outbox_relays;
    CREATE TRIGGER sealane_outbox_guard BEFORE INSERT OR UPDATE ON sealane_outbox_relays
      FOR EACH STATEMENT EXECUTE FUNCTION sealane_outbox_guard();

    -- A trigger runs its function without the privilege EXECUTE, so only the owner needs that.
    FOR command IN
      SELECT format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', name, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
      FROM unnest(functions) name JOIN pg_proc ON oid = to_regprocedure(name),
        aclexplode(coalesce(proacl, acldefault('f', proowner)))
      WHERE grantee <> proowner
    LOOP
      EXECUTE command;
    END LOOP;

    -- Inserts wait while this statement builds an index. `sealane outbox init` indexes a larger table concurrently.
    IF pg_relation_size(outbox) > 16 * 1024 * 1024 THEN
      RAISE WARNING 'sealane_outbox needs new indexes, which `sealane outbox init` builds';
      EXIT upgrade;
    END IF;
    CREATE INDEX IF NOT EXISTS sealane_outbox_named_keyed ON sealane_outbox
      ((coalesce(namespace, '') || '/' || coalesce('stream/' || stream, 'destination/' || destination)),
        ordering_key, seq)
      WHERE target IS NULL AND published_at IS NULL AND ordering_key <> '';
    CREATE INDEX IF NOT EXISTS sealane_outbox_named_unkeyed ON sealane_outbox
      ((coalesce(namespace, '') || '/' || coalesce('stream/' || stream, 'destination/' || destination)),
        next_try_at, seq)
      WHERE target IS NULL AND published_at IS NULL AND ordering_key = '' AND parked_at IS NULL;
    CREATE INDEX IF NOT EXISTS sealane_outbox_ended ON sealane_outbox (seq)
      WHERE published_at IS NOT NULL AND published_id IS NULL;
    CREATE INDEX IF NOT EXISTS sealane_outbox_kept ON sealane_outbox
      (greatest(published_at, coalesce(due_at, deliver_at))) WHERE published_at IS NOT NULL AND parked_at IS NULL;
  END upgrade;

  -- The rest gives the other objects the owner and the privileges of the outbox, also when the table is up to date.
  IF EXISTS (SELECT FROM pg_class WHERE oid = outbox AND relpersistence = 'u') THEN
    RAISE WARNING 'sealane_outbox is unlogged, so a crash of PostgreSQL empties it; run ALTER TABLE sealane_outbox SET LOGGED';
  END IF;
  EXIT work WHEN current_setting('transaction_read_only')::boolean OR NOT pg_has_role(outbox_owner, 'USAGE');
  FOR command IN
    SELECT 'TABLE ' || relname FROM pg_class
    WHERE oid IN ('sealane_outbox_relays'::regclass, 'sealane_outbox_state'::regclass) AND relowner <> outbox_owner
    UNION ALL SELECT 'FUNCTION ' || name FROM unnest(functions) name JOIN pg_proc ON oid = to_regprocedure(name)
    WHERE proowner <> outbox_owner
  LOOP
    EXECUTE format('ALTER %s OWNER TO %s', command, outbox_owner);
  END LOOP;
  -- pg_dump reads the relays' table and the sequence, and relays of release 0.14 use that table without the view. A role
  -- may read the other objects if it may read the outbox, and may do more with them if it may update the outbox.
  FOR command IN
    WITH objects AS (
      SELECT 'sealane_outbox_relays'::regclass AS relays, 'sealane_outbox_state'::regclass AS state,
        pg_get_serial_sequence('sealane_outbox', 'seq')::regclass AS numbers
    ), held AS (
      SELECT oid::regclass AS object, privilege_type, grantee, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') AS who
      FROM objects, pg_class c,
        LATERAL (SELECT relacl AS list UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = c.oid) lists,
        aclexplode(list)
      WHERE oid IN (outbox, relays, state, numbers) AND grantee <> relowner AND NOT (oid = state AND grantee = 0)
    )
    SELECT format('REVOKE %s ON %s FROM %s CASCADE', privilege_type, object, who) FROM held
    WHERE object <> outbox
      AND NOT has_any_column_privilege(grantee, outbox, CASE privilege_type WHEN 'SELECT' THEN 'SELECT' ELSE 'UPDATE' END)
    UNION SELECT format('GRANT %s%s ON %s TO %s', needed, columns, other, who)
    FROM objects, held h, LATERAL (VALUES
      ('SELECT', 'SELECT', '', relays), ('SELECT', 'SELECT', '', numbers),
      ('UPDATE', 'INSERT', '', relays), ('UPDATE', 'UPDATE', ' (seen_at)', relays)) rules (given, needed, columns, other)
    WHERE object = outbox AND privilege_type = given AND other IS NOT NULL
      AND NOT EXISTS (SELECT FROM held WHERE (object, privilege_type, grantee) = (other, needed, h.grantee))
  LOOP
    EXECUTE command;
  END LOOP;
EXCEPTION WHEN OTHERS OR query_canceled THEN
  IF to_regclass('sealane_outbox') IS NULL THEN
    RAISE 'sealane_outbox was not created: %', SQLERRM USING ERRCODE = SQLSTATE;
  END IF;
  -- An application that runs this at its start goes on working with the table as it is.
  RAISE WARNING 'sealane_outbox was not brought up to date: %', SQLERRM USING ERRCODE = SQLSTATE, TABLE = 'sealane_outbox';
END work;
PERFORM set_config(key, value, true) FROM jsonb_each_text(callers_settings);
END $schema$;
