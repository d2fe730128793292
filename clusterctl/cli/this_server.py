"""Lets a command act on behalf of the local server, using the certificate of its agent."""

from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.settings import agent_settings


def myself(cli: CliContext) -> tuple[str, str]:
    """Return the name and the boot id of this server, and switch to its agent's certificate."""
    from reconciler.config import DEFAULT_CONFIG, load_config

    config = load_config(DEFAULT_CONFIG)
    try:
        boot_id = config.boot_id_file.read_text().strip()
    except OSError as error:
        raise Failure(
            f"{config.boot_id_file}: {error.strerror}; has the agent run since boot?",
            ExitCode.FAILED,
        ) from error
    cli.fixed = agent_settings(config, cli.choice.timeout_s)
    return config.server, boot_id
