\echo Use "CREATE EXTENSION aws_ml CASCADE" to load this file. \quit

CREATE SCHEMA aws_bedrock;
CREATE SCHEMA aws_comprehend;
CREATE SCHEMA aws_sagemaker;
GRANT USAGE ON SCHEMA aws_ml, aws_bedrock, aws_comprehend, aws_sagemaker TO PUBLIC;

-- Sends rows of `width` features to the cluster's process, and returns one row for each. A row with a NULL is not sent.
-- All other functions call this one, which checks that the caller is a member of the role aws_ml_MODEL.
CREATE FUNCTION aws_ml.invoke(
  task text, model text, features text[], width integer DEFAULT 1, language text DEFAULT 'en',
  OUT label text, OUT confidence real, OUT embedding real[]
) RETURNS SETOF record LANGUAGE plpython3u STRICT SET search_path = pg_catalog, pg_temp AS $python$
import array
import os
import select
import socket
import struct

allowed = plpy.prepare(
    "SELECT FROM pg_roles WHERE rolname = current_user AND rolsuper"
    " OR rolname = $1 AND pg_has_role(oid, 'USAGE')", ["text"])
if not plpy.execute(allowed, ["aws_ml_" + model]):
    role = plpy.quote_ident("aws_ml_" + model[:64])
    plpy.error(
        f"permission denied for model {model[:64]}", sqlstate="42501",
        hint=f"Run CREATE ROLE {role}, and GRANT {role} TO the user.")
if "BOREALIS_MODELS" not in os.environ:
    plpy.error("this instance has no models", sqlstate="42704", hint="Start it with --model.")
if width < 1 or len(features) % width or any(isinstance(one, list) for one in features):
    plpy.error("the features must be a one-dimensional array of whole rows", sqlstate="22023")

rows = [features[i:i + width] for i in range(0, len(features), width)]
texts = [task, model, language, str(width)] + [one for row in rows if None not in row for one in row]
request = b"".join(struct.pack("<I", len(one)) + one for one in (text.encode() for text in texts))
if len(request) > 256 << 20:
    plpy.error("the inputs have more than 256 MiB", sqlstate="54000", hint="Split the array.")

reply = bytearray()
directory = os.open(os.environ["BOREALIS_MODELS"], os.O_PATH)
try:
    with socket.socket(socket.AF_UNIX) as line:
        line.connect(f"/proc/self/fd/{directory}/models.socket")
        line.sendall(struct.pack("<I", len(request)) + request)
        waiting = select.poll()
        waiting.register(line, select.POLLIN)
        while True:
            if not waiting.poll(50):
                plpy.execute("SELECT")  # This lets PostgreSQL cancel the statement.
            elif part := line.recv(1 << 20):
                reply += part
            else:
                break
finally:
    os.close(directory)
if len(reply) < 4 or struct.unpack_from("<I", reply)[0] != len(reply) - 4:
    plpy.error("the cluster's process has not replied", sqlstate="38000")

values, at = [], 4
while at < len(reply):
    end = at + 4 + struct.unpack_from("<I", reply, at)[0]
    values.append(bytes(reply[at + 4:end]))
    at = end
if values[0] != b"00000":
    plpy.error(values[1].decode(), sqlstate=values[0].decode())

answers, results = zip(values[1::2], values[2::2]), []
for row in rows:
    value, score = (None, None) if None in row else next(answers)
    if value is None or task != "embedding":
        results.append((None if value is None else value.decode(), float(score) if score else None, None))
    else:
        results.append((None, None, array.array("f", value).tolist()))
return results
$python$;

CREATE FUNCTION aws_ml.embed(model text, input text) RETURNS real[] LANGUAGE sql STRICT COST 100000 AS $$
  SELECT embedding FROM aws_ml.invoke('embedding', model, ARRAY[input])
$$;

CREATE FUNCTION aws_ml.similarity(a real[], b real[]) RETURNS double precision
LANGUAGE sql STRICT IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
  SELECT sum(x::float8 * y) / nullif(sqrt(sum(x::float8 * x) * sum(y::float8 * y)), 0) FROM unnest(a, b) AS v (x, y)
  WHERE cardinality(a) = cardinality(b)
$$;

-- Fills a column where it is NULL, and commits each batch. No row is locked while the model is called, so a row that
-- another transaction changes meanwhile is left for the next call.
CREATE PROCEDURE aws_ml.fill_embeddings(
  model text, "table" regclass, source name, target name, batch_size integer DEFAULT 256
) LANGUAGE plpgsql AS $$
DECLARE
  batch record;
  rows record;
  done bigint := 0;
  changed bigint;
  reported timestamptz := pg_catalog.clock_timestamp();
BEGIN
  FOR batch IN EXECUTE pg_catalog.format(
    'SELECT tableoid, array_agg(ctid) AS places FROM (SELECT tableoid, ctid, row_number() OVER () - 1 AS n FROM %s '
    'WHERE %I IS NULL AND %I IS NOT NULL) t GROUP BY tableoid, n / $1 ORDER BY min(n)', "table", target, source
  ) USING batch_size LOOP
    EXECUTE pg_catalog.format(
      'SELECT array_agg(ctid) AS places, array_agg(%I::text) AS texts FROM %s WHERE tableoid = $1 AND ctid = ANY ($2) '
      'AND %I IS NULL', source, "table", target) INTO rows USING batch.tableoid, batch.places;
    EXECUTE pg_catalog.format(
      'WITH r AS MATERIALIZED (SELECT * FROM aws_ml.invoke(''embedding'', $1, $2) WITH ORDINALITY) '
      'UPDATE %s t SET %I = r.embedding FROM r WHERE t.tableoid = $3 AND t.ctid = ANY ($4) '
      'AND t.ctid = $4[r.ordinality] AND t.%I::text = $2[r.ordinality]', "table", target, source
    ) USING model, rows.texts, batch.tableoid, rows.places;
    GET DIAGNOSTICS changed = ROW_COUNT;
    done := done + changed;
    COMMIT;
    IF pg_catalog.clock_timestamp() > reported + interval '5 s' THEN
      RAISE NOTICE '% rows are filled so far', done;
      reported := pg_catalog.clock_timestamp();
    END IF;
  END LOOP;
  RAISE NOTICE '% rows were filled', done;
END $$;

-- The functions of Aurora. Each call is one request, so max_rows_per_batch has no effect.

CREATE FUNCTION aws_comprehend.detect_sentiment(
  input_text text, language_code varchar, max_rows_per_batch integer DEFAULT -1, OUT sentiment varchar, OUT confidence real
) LANGUAGE sql COST 100000 AS $$
  SELECT label, confidence FROM aws_ml.invoke('sentiment', 'comprehend', ARRAY[input_text], 1, language_code)
$$;

CREATE FUNCTION aws_sagemaker.invoke_endpoint(
  endpoint_name varchar, max_rows_per_batch integer, VARIADIC model_input anycompatiblearray, OUT model_output varchar
) LANGUAGE sql COST 100000 AS $$
  SELECT label FROM aws_ml.invoke('prediction', endpoint_name, model_input::text[], pg_catalog.cardinality(model_input))
$$;

CREATE FUNCTION aws_bedrock.invoke_model(
  model_id varchar, content_type text, accept_type text, model_input text, OUT model_output varchar
) LANGUAGE sql COST 100000 AS $$
  SELECT label FROM aws_ml.invoke('prediction', model_id, ARRAY[
    coalesce(model_input::json ->> 'inputText', model_input::json ->> 'prompt', model_input)])
$$;

CREATE FUNCTION aws_bedrock.invoke_model_get_embeddings(
  model_id varchar, content_type text, json_key text, model_input text, OUT model_output double precision[]
) LANGUAGE sql COST 100000 AS $$
  SELECT aws_ml.embed(model_id, coalesce(model_input::json ->> 'inputText', model_input))::double precision[]
$$;
