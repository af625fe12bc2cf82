#!/usr/bin/env python3
"""Secrets Manager and the Data API, through boto3. Usage: data_api.py BINARY [SCENARIO...]"""

import json
import math
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from support.checks import equal, expect
from support.login import DATABASE, MYSQL, PASSWORD, POSTGRESQL, USER
from support.scenarios import run_scenarios
from support.service import Description, Service, refused
from support.waiting import wait_until

NULL = {"isNull": True}
DATABASE_ERROR, NO_TRANSACTION = "DatabaseErrorException", "TransactionNotFoundException"


def same(actual: object, expected: object) -> None:
    """Compares values with their types, because Python takes 1, 1.0 and True as equal."""
    equal(repr(actual), repr(expected))


def field(value: object) -> Description:
    names = {bool: "booleanValue", int: "longValue", float: "doubleValue", str: "stringValue", bytes: "blobValue"}
    return NULL if value is None else {names[type(value)]: value}


def parameters(**values: object) -> list[Description]:
    """A value may be a pair of a type hint and a string."""
    return [
        {"name": name, "typeHint": value[0], "value": field(value[1])}
        if isinstance(value, tuple)
        else {"name": name, "value": field(value)}
        for name, value in values.items()
    ]


class Database:
    """A new cluster with the Data API and a secret for its master user."""

    def __init__(self, service: Service, engine: str, **settings: object) -> None:
        self.login = service.create("data", engine, EnableHttpEndpoint=True, **settings)
        self.client, self.secrets = service.client("rds-data"), service.client("secretsmanager")
        self.target = {"resourceArn": service.cluster("data")["DBClusterArn"], "secretArn": self.secret("master")}
        self.sleep = "pg_sleep" if engine == POSTGRESQL else "sleep"

    def secret(self, name: str, user: str = USER, password: str = PASSWORD) -> str:
        value = json.dumps({"username": user, "password": password})
        return self.secrets.create_secret(Name=name, SecretString=value)["ARN"]

    def run(self, sql: str, **arguments: object) -> Any:
        return self.client.execute_statement(**self.target | {"database": DATABASE, "sql": sql} | arguments)

    def batch(self, sql: str, sets: list[list[Description]], **arguments: object) -> Any:
        return self.client.batch_execute_statement(
            **self.target, database=DATABASE, sql=sql, parameterSets=sets, **arguments
        )["updateResults"]

    def returns(self, sql: str, *values: object, **arguments: object) -> None:
        same(self.run(sql, **arguments)["records"], [[v if isinstance(v, dict) else field(v) for v in values]])

    def begin(self) -> dict[str, str]:
        return {"transactionId": self.client.begin_transaction(**self.target, database=DATABASE)["transactionId"]}

    def commit(self, **transaction: str) -> None:
        equal(
            self.client.commit_transaction(**self.target, **transaction)["transactionStatus"], "Transaction Committed"
        )

    def rollback(self, **transaction: str) -> None:
        equal(self.client.rollback_transaction(**self.target, **transaction)["transactionStatus"], "Rollback Complete")

    def others(self, text: str = "") -> int:
        """The number of the master user's other connections whose statement contains a text."""
        if self.login.engine == POSTGRESQL:
            rows = f"pg_stat_activity where usename = '{USER}' and pid <> pg_backend_pid() and query"
        else:
            # The cluster's own connections use the Unix socket.
            rows = f"information_schema.processlist where user = '{USER}' and host <> 'localhost'"
            rows += " and id <> connection_id() and ifnull(info, '')"
        return int(self.login.sql(f"select count(*) from {rows} like '%{text}%'"))


def check_statements(db: Database) -> None:
    equal(db.run("create table t (id int primary key, name varchar(200))")["numberOfRecordsUpdated"], 0)
    text = "'); drop table t; -- \\ :id \" é 🙂"
    done = db.run("insert into t values (:id, :name), (:id + 1, ':id')", parameters=parameters(id=1, name=text))
    same((done["numberOfRecordsUpdated"], done["generatedFields"], "records" in done), (2, [], False))
    db.returns("select name /* :x */ from t where id = :id -- :y", text, parameters=parameters(id=1))
    equal(db.run("select * from t where id = 0")["records"], [])
    done = db.run("select id, name as n, null as z from t order by id", formatRecordsAs="JSON")
    same(json.loads(done["formattedRecords"]), [{"id": 1, "n": text, "z": None}, {"id": 2, "n": ":id", "z": None}])
    db.returns("select id from t where id = 1", "1", resultSetOptions={"longReturnType": "STRING"})
    db.returns("select 1.50, 2.0", "1.50", "2.0")
    db.returns("select 1.50, cast(2 as decimal(5))", 1.5, 2, resultSetOptions={"decimalReturnType": "DOUBLE_OR_LONG"})
    column = db.run("select id as k from t", includeResultMetadata=True)["columnMetadata"][0]
    keys = ("name", "label", "type", "tableName", "nullable", "isSigned", "isAutoIncrement")
    same([column[key] for key in keys], ["id", "k", 4, "t", 0, True, False])

    insert = "insert into t values (:id, :name)"
    equal(db.batch(insert, [parameters(id=n, name=None) for n in (3, 4)]), [{"generatedFields": []}] * 2)
    refused(DATABASE_ERROR, db.batch, sql=insert, sets=[parameters(id=n, name="") for n in (5, 1)])
    equal(db.batch("delete from t", []), [])
    equal(db.run("delete from t where id > 2")["numberOfRecordsUpdated"], 2)

    equal(refused("BadRequestException", db.run, sql="select :x"), "Cannot find parameter: x")
    refused("BadRequestException", db.run, sql="select :x", parameters=parameters(x=("DECIMAL", "1 or 1")))
    refused("BadRequestException", db.run, sql="select 1\0")
    refused(DATABASE_ERROR, db.run, sql="delete from t; select 1")
    db.returns("select count(*) from t", 2)


def check_access(db: Database, service: Service) -> None:
    for name in ("missing", f"dbname={DATABASE}", f"postgresql:///{DATABASE}"):
        expect(name in refused(DATABASE_ERROR, db.run, sql="select 1", database=name), "the name was interpreted")
    refused(DATABASE_ERROR, db.run, sql="select 1", secretArn=db.secret("wrong", password="wrong"))
    refused("InvalidSecretException", db.run, sql="select 1", secretArn=db.secret("empty", password=""))
    refused("SecretsErrorException", db.run, sql="select 1", secretArn="no-such-secret")
    is_postgresql = db.login.engine == POSTGRESQL
    db.run("create user guest " + ("password" if is_postgresql else "identified by") + " 'a b=c\"d'")
    guest = {"secretArn": db.secret("guest", "guest", 'a b=c"d'), "database": ""}
    db.returns("select current_user", "guest" if is_postgresql else "guest@%", **guest)
    table = "t" if is_postgresql else f"{DATABASE}.t"
    expect("denied" in refused(DATABASE_ERROR, db.run, sql=f"select * from {table}", **guest), "guest has read t")
    service.rds.disable_http_endpoint(ResourceArn=db.target["resourceArn"])
    refused("HttpEndpointNotEnabledException", db.run, sql="select 1")
    service.rds.enable_http_endpoint(ResourceArn=db.target["resourceArn"])


def check_transactions(db: Database) -> None:
    for end, count in ((db.rollback, 2), (db.commit, 4)):
        transaction = db.begin()
        db.run("insert into t values (10, '')", **transaction)
        db.batch("insert into t values (:id, '')", [parameters(id=11)], **transaction)
        db.returns("select count(*) from t", 4, **transaction)
        db.returns("select count(*) from t", 2)
        refused(NO_TRANSACTION, db.run, sql="select 1", secretArn=db.secret(f"other{count}"), **transaction)
        end(**transaction)
        db.returns("select count(*) from t", count)
        refused(NO_TRANSACTION, db.commit, **transaction)

    transaction = db.begin()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(db.run, f"select {db.sleep}(3)", **transaction)
        wait_until("the statement runs", lambda: running.done() or db.others("sleep(3)"))
        expect("still running" in refused(DATABASE_ERROR, db.commit, **transaction), "two calls ran at once")
        running.result()
    db.run("create table u (id int)", **transaction)
    db.run("delete from t", **transaction)
    db.rollback(**transaction)
    db.returns("select count(*) from t", 4)

    # A connection that is lost before the commit.
    transaction, is_postgresql = db.begin(), db.login.engine == POSTGRESQL
    done = db.run("select pg_backend_pid()" if is_postgresql else "select connection_id()", **transaction)
    number = done["records"][0][0]["longValue"]
    db.run(f"select pg_terminate_backend({number}, 10000)" if is_postgresql else f"kill {number}")
    expect("unknown whether" in refused(DATABASE_ERROR, db.commit, **transaction), "the outcome is not unknown")


def check_limits(db: Database) -> None:
    db.returns("select repeat('x', 1000000)", "x" * 1000000)
    db.returns("select repeat(:x, 1000)", "é" * 1000, parameters=parameters(x="é"))
    # With hash joins, MySQL would compute the product of all tables before it returned a row.
    endless = "select /*+ NO_BNL() */ repeat('x', 1000) from " + ", ".join(f"t t{n}" for n in range(16))
    transaction = db.begin()
    refused("UnsupportedResultException", db.run, sql=endless)
    refused("UnsupportedResultException", db.run, sql=f"{endless} where 1 = :x", parameters=parameters(x=1))
    refused("UnsupportedResultException", db.run, sql=f"{endless} limit 2000", **transaction)
    db.run("delete from t", **transaction)

    def times_out(sql: str, **arguments: object) -> None:
        began = time.monotonic()
        refused("StatementTimeoutException", db.run, sql=sql, **arguments)
        expect(time.monotonic() - began > 44, f"`{sql}` took {time.monotonic() - began} s")

    db.run("create table late (id int)")
    with ThreadPoolExecutor() as pool:
        calls = [
            pool.submit(times_out, f"select {db.sleep}(1000)"),
            pool.submit(times_out, f"select {db.sleep}(1000)", **transaction),
            pool.submit(
                times_out, f"insert into late select 1 from (select {db.sleep}(47)) s", continueAfterTimeout=True
            ),
        ]
    for call in calls:
        call.result()
    refused(NO_TRANSACTION, db.commit, **transaction)
    db.login.sees("select count(*) from late", "1")
    db.returns("select count(*) from t", 4)
    wait_until("no connection is left", lambda: db.others() == 0)


def check_common(db: Database, service: Service) -> None:
    check_statements(db)
    check_access(db, service)
    check_transactions(db)
    check_limits(db)


def postgresql(service: Service) -> None:
    db = Database(service, POSTGRESQL)
    db.login.sql(f"ALTER ROLE {USER} SET DateStyle = German")
    db.returns("select '03/04/2027'::date", "2027-04-03")
    db.returns("select ssl from pg_stat_ssl where pid = pg_backend_pid()", True)
    db.returns(
        "select 1::int2, 1.5::float4, false, '\\x00ff'::bytea, 7::oid, null", 1, 1.5, False, b"\0\xff", "7", None
    )
    db.returns("select '2024-03-01 01:00:00.25+05:30'::timestamptz, $q$:x$q$", "2024-02-29 19:30:00.25", ":x")
    expect(math.isnan(db.run("select 'NaN'::float8")["records"][0][0]["doubleValue"]), "NaN has changed")
    values = {"a": -(2**63), "b": 0.1, "c": True, "d": b"\0'", "e": b"", "f": "", "g": None}
    db.returns("select :a, :b, :c, :d, :e, :f, :g", *values.values(), parameters=parameters(**values))
    for hint, name, text in (
        ("DECIMAL", "numeric", "12345678901234567890.10"),
        ("DATE", "date", "2024-02-29"),
        ("TIME", "time without time zone", "01:02:03.5"),
        ("TIMESTAMP", "timestamp without time zone", "2024-02-29 01:02:03"),
        ("JSON", "json", '{"a":  1}'),
        ("UUID", "uuid", "00000000-0000-0000-0000-00000000000a"),
    ):
        db.returns("select :x, pg_typeof(:x)::text", text, name, parameters=parameters(x=(hint, text)))
    compact = r'{"a":[1,"b \" \\"],"c":{"d":" "}}'
    db.returns("select :x::jsonb", compact, parameters=parameters(x=compact))
    db.run("create type mood as enum ('a,b')")
    for sql, array in (
        ("array[1, null]", {"longValues": [1, None]}),
        ("array[true]", {"booleanValues": [True]}),
        ("array[]::float8[]", {"doubleValues": []}),
        ("array['NULL', 'a\"\\']", {"stringValues": ["NULL", 'a"\\']}),
        ("array['a,b'::mood]", {"stringValues": ["a,b"]}),
        ("array[[1], [2]]", {"arrayValues": [{"longValues": [1]}, {"longValues": [2]}]}),
    ):
        db.returns(f"select {sql}", {"arrayValue": array})
    db.run("create table s (id serial, n numeric(7, 2))")
    same(db.batch("insert into s default values returning id", [[], []])[1], {"generatedFields": [field(2)]})
    columns = db.run("select * from s", includeResultMetadata=True)["columnMetadata"]
    same([columns[0]["isAutoIncrement"], columns[1]["precision"], columns[1]["scale"]], [True, 7, 2])
    message = refused(DATABASE_ERROR, db.run, sql="select * from nothing")
    equal(message, 'ERROR: relation "nothing" does not exist; Position: 15; SQLState: 42P01')
    for sql in ("copy s from stdin", "copy s to stdout"):
        refused(DATABASE_ERROR, db.run, sql=sql)
    transaction = db.begin()
    refused(DATABASE_ERROR, db.run, sql="select 1 / 0", **transaction)
    expect("rolled back" in refused(DATABASE_ERROR, db.commit, **transaction), "a failed transaction was committed")
    check_common(db, service)


def mysql(service: Service) -> None:
    db = Database(service, MYSQL)
    expect(db.run("show status like 'Ssl_version'")["records"][0][1]["stringValue"], "the connection has no TLS")
    db.run(
        "create table s (id bigint auto_increment primary key, a boolean, b double, c blob, d decimal(30, 2),"
        " e datetime(3), f date, g time, h bigint unsigned, i text, j bit(1), k float, l varbinary(4))"
    )
    values = {"a": True, "b": 0.1, "c": b"\0\xff" * 400, "d": ("DECIMAL", "12345678901234567890.10")}
    values |= {"e": ("TIMESTAMP", "2024-02-29 01:02:03.500"), "f": ("DATE", "2024-02-29"), "g": ("TIME", "01:02:03")}
    values |= {"h": str(2**64 - 1), "i": None, "j": False, "k": 1.5, "l": b""}
    insert = f"insert into s values (null, {', '.join(':' + name for name in values)})"
    same(db.run(insert, parameters=parameters(**values))["generatedFields"], [field(1)])
    same(db.batch(insert, [parameters(**values)] * 2)[1], {"generatedFields": [field(3)]})
    row = [value[1] if isinstance(value, tuple) else value for value in values.values()]
    db.returns("select * from s where id = 1", 1, *row)
    db.returns("select * from s where id = :id", 1, *row, parameters=parameters(id=1))
    columns = db.run("select id, d from s", includeResultMetadata=True)["columnMetadata"]
    same([columns[0]["isAutoIncrement"], columns[1]["precision"], columns[1]["scale"]], [True, 30, 2])
    db.run("create procedure p(n int) begin select n; select 2; end")
    db.returns("call p(1)", 1)
    db.returns("call p(:n)", 1, parameters=parameters(n=1))
    message = refused(DATABASE_ERROR, db.run, sql="select * from nothing")
    equal(message, f"Table '{DATABASE}.nothing' doesn't exist; Error code: 1146; SQLState: 42S02")
    refused(DATABASE_ERROR, db.run, sql="select ?, :a", parameters=parameters(a=1))
    (service.work / "rows").write_text("9\n")
    refused(DATABASE_ERROR, db.run, sql=f"load data local infile '{service.work}/rows' into table s (id)")
    check_common(db, service)


def secrets(service: Service) -> None:
    client = service.client("secretsmanager")
    first = client.create_secret(Name="app/db", SecretString="one", Tags=[{"Key": "a", "Value": "1"}])
    secret = {"SecretId": first["ARN"]}
    refused("ResourceExistsException", client.create_secret, Name="app/db", SecretString="one")
    refused("InvalidParameterException", client.create_secret, Name="key", KmsKeyId="alias/key")
    refused("InvalidParameterException", client.create_secret, Name="rds!cluster-x")
    refused("InvalidParameterException", client.put_secret_value, **secret, SecretString="é" * 40000)
    token = "t" * 32
    for _ in range(2):
        client.put_secret_value(**secret, SecretBinary=b"\0two", ClientRequestToken=token)
    refused("ResourceExistsException", client.put_secret_value, **secret, SecretString="3", ClientRequestToken=token)
    service.restart()
    stages = client.describe_secret(SecretId="app/db")["VersionIdsToStages"]
    equal(stages, {first["VersionId"]: ["AWSPREVIOUS"], token: ["AWSCURRENT"]})
    equal(client.get_secret_value(**secret)["SecretBinary"], b"\0two")
    equal(client.get_secret_value(**secret, VersionStage="AWSPREVIOUS")["SecretString"], "one")
    client.update_secret_version_stage(
        **secret, VersionStage="AWSCURRENT", MoveToVersionId=first["VersionId"], RemoveFromVersionId=token
    )
    equal(client.get_secret_value(**secret, VersionId=token)["VersionStages"], ["AWSPREVIOUS"])
    for number in range(15):
        client.update_secret(**secret, SecretString=str(number), Description="text")
    equal(len(client.list_secret_version_ids(**secret, IncludeDeprecated=True)["Versions"]), 12)
    client.tag_resource(**secret, Tags=[{"Key": "b", "Value": "2"}])
    client.untag_resource(**secret, TagKeys=["a"])
    equal(client.describe_secret(**secret)["Tags"], [{"Key": "b", "Value": "2"}])
    expect("ResourcePolicy" not in client.get_resource_policy(**secret), "there is a policy")
    equal(service.client("secretsmanager", "eu-north-1").list_secrets()["SecretList"], [])

    client.delete_secret(**secret, RecoveryWindowInDays=7)
    refused("InvalidRequestException", client.get_secret_value, **secret)
    refused("InvalidRequestException", client.create_secret, Name="app/db")
    equal(client.list_secrets()["SecretList"], [])
    client.restore_secret(**secret)
    client.create_secret(Name="other")
    pages = client.get_paginator("list_secrets").paginate(PaginationConfig={"PageSize": 1})
    equal([[entry["Name"] for entry in page["SecretList"]] for page in pages], [["app/db"], ["other"]])
    equal(len(client.list_secrets(Filters=[{"Key": "name", "Values": ["app/"]}])["SecretList"]), 1)
    client.delete_secret(**secret, ForceDeleteWithoutRecovery=True)
    client.create_secret(Name="app/db")
    refused("ResourceNotFoundException", client.describe_secret, **secret)


def master_secret(service: Service) -> None:
    service.create("data", MasterUserPassword=None, ManageMasterUserPassword=True, EnableHttpEndpoint=True)
    cluster, client = service.cluster("data"), service.client("secretsmanager")
    secret = {"SecretId": cluster["MasterUserSecret"]["SecretArn"]}
    call = {"resourceArn": cluster["DBClusterArn"], "secretArn": secret["SecretId"], "sql": "select current_user"}
    execute = service.client("rds-data").execute_statement
    same(execute(**call)["records"], [[field(USER)]])
    refused("InvalidRequestException", client.put_secret_value, **secret, SecretString="x")
    refused("InvalidRequestException", client.delete_secret, **secret, ForceDeleteWithoutRecovery=True)
    service.rds.stop_db_cluster(DBClusterIdentifier="data")
    service.wait("data", "stopped")
    refused("InvalidResourceStateException", execute, **call)
    service.rds.start_db_cluster(DBClusterIdentifier="data")
    service.wait("data")
    same(execute(**call)["records"], [[field(USER)]])
    service.delete("data")
    refused("ResourceNotFoundException", client.describe_secret, **secret)


if __name__ == "__main__":
    run_scenarios(secrets, postgresql, mysql, master_secret, setup=Service)
