#!/bin/bash
# run.sh [PROGRAM]: runs the example beside a server with the model, which is downloaded once (90 MB).
set -euo pipefail
cd "$(dirname "$0")/../.."
if [ ! -e .build-model/installed ]; then
  python3 -m venv --clear .build-model
  .build-model/bin/pip install -q --disable-pip-version-check onnxruntime==1.23.2 tokenizers==0.22.1 \
    huggingface_hub==0.36.0
  touch .build-model/installed
fi
[ $# -gt 0 ] || set -- swift run --traits ModelServices SemanticSearch
exec .build-model/bin/python Examples/SemanticSearch/server.py "$@"
