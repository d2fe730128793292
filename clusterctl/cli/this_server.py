"""Lets a command act on behalf of the local server, using the certificate of its agent."""

from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure


def myself(cli: CliContext) -> tuple[str, str]:
    """Return the name and the boot id of this server, and switch to its agent's certificate.

    The agent's certificate is used because not every server has an administrator certificate.
    """
    from clusterctl.client.settings import Settings, Tls
    from reconciler.config import DEFAULT_CONFIG, load_config

    config = load_config(DEFAULT_CONFIG)
    try:
        boot_id = config.boot_id_file.read_text().strip()
    except OSError as error:
        raise Failure(
            f"{config.boot_id_file}: {error.strerror}; has the agent run since boot?",
            ExitCode.FAILED,
        ) from error
    files = Tls(str(config.ca_file), str(config.certificate_file), str(config.key_file))
    settings = Settings(config.cluster, config.endpoints, files, cli.choice.timeout_s)
    cli.fixed = settings
    return config.server, boot_id
