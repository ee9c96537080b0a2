-- What the suite adds to the page's tables. None of it changes a row that the programs write.

-- The application's own data: each key's number of events, and the events that have committed.
CREATE TABLE counters (key bytea PRIMARY KEY, events int NOT NULL);
CREATE TABLE written (id bigint PRIMARY KEY, key bytea, value bytea);
ALTER TABLE received ADD arrival bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY;

-- A gate holds one instance at one place while the suite has its lock. An instance that has passed keeps the gate open
-- until its transaction ends, so it is always caught at the first such place of a transaction.
CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtext(current_setting('application_name')), hashtext(TG_ARGV[0]));
    RETURN NULL;
END $$;

CREATE TRIGGER gate BEFORE DELETE ON outbox EXECUTE FUNCTION gate('delete');
CREATE TRIGGER gate BEFORE INSERT ON positions EXECUTE FUNCTION gate('first write');
CREATE TRIGGER gate BEFORE INSERT ON received EXECUTE FUNCTION gate('first write');
CREATE TRIGGER midway AFTER INSERT ON received EXECUTE FUNCTION gate('midway');
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON received INITIALLY DEFERRED
    FOR EACH ROW EXECUTE FUNCTION gate('commit');
