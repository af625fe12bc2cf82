#!/bin/bash
# job.sh PARENT NAME [TEST...]: a CI job that creates a branch, migrates it, tests it and deletes it.
#
# The service and the access key come from AWS_PROFILE, or from the other variables of the AWS tools. The test command
# finds the branch in DATABASE_URL and PGPASSWORD; the default runs tests.sql.
set -euo pipefail
parent=${1:?usage: job.sh PARENT NAME [TEST...]}
name=${2:?usage: job.sh PARENT NAME [TEST...]}
shift 2
here=$(dirname "$0")

# An earlier run may have been killed. If no later one follows, the lifetime removes the branch.
borealis branch delete "$name"
uri=$(borealis branch create "$parent" "$name" --lifetime 2h)
trap 'borealis branch delete "$name"' EXIT

# The password is taken out of the URI, because other users of this machine can read a command's arguments.
login=${uri%%@*}
export PGPASSWORD=${login##*:} DATABASE_URL=${login%:*}@${uri#*@}

psql "$DATABASE_URL" -X -v ON_ERROR_STOP=1 --single-transaction -f "$here/migration.sql"
if [ $# -gt 0 ]; then "$@"; else psql "$DATABASE_URL" -X -v ON_ERROR_STOP=1 -f "$here/tests.sql"; fi
echo "The tests have passed."
