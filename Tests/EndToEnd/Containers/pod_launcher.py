"""pod_launcher.py FOLDER [OPTION...]: runs the entry point of a pod with all its files below a folder, for pods.py."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "Modules/Server/Container/entrypoint"))

import system

folder = Path(sys.argv[1])
system.VOLUME, system.DIRECTORY = folder / "volume", folder / "volume/rds"
system.RUNTIME, system.READY = folder / "runtime", folder / "runtime/ready"

import pod
import pod_settings
import release

release.ACCOUNT = folder.parent / "account"
pod_settings.CLAIM, pod_settings.CLAIM_DESTINATION = folder / "backups", f"{folder}/backups/rds"
# The control group is that of the test.
pod.disable_group_kill = lambda: None
sys.exit(pod.serve(["--memory=64GiB", *sys.argv[2:]]))
