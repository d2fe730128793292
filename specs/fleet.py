"""Defines the entries for other clusters that the web console shows on its Fleet page."""

from typing import Annotated
from urllib.parse import urlsplit

from pydantic import AfterValidator

from specs.declaration import live_field
from specs.document import Model
from specs.notifier_channels import check_url
from specs.program import Directory
from specs.scalars import Name
from specs.secret_reference import SecretReference


def _origin(text: str) -> str:
    parts = urlsplit(text)
    is_origin = text.rstrip("/") == f"{parts.scheme}://{parts.netloc}"
    if not is_origin or "@" in text or parts.scheme not in ("http", "https"):
        raise ValueError("expected a URL without login or path, such as https://192.0.2.11:7443")
    return check_url(text).rstrip("/")


class FleetCluster(Model):
    """Another cluster whose status the web console shows, with read-only access."""

    name: Name = live_field("The name of the other cluster.", example="osaka")
    urls: tuple[Annotated[str, AfterValidator(_origin)], ...] = live_field(
        "API URLs of the other cluster's servers. List several; at least one must respond.",
        example=["https://192.0.2.11:7443", "https://192.0.2.12:7443"],
        min_length=1,
        max_length=5,
    )
    token_from: SecretReference = live_field(
        "Source of a token that has the role viewer in the other cluster.",
        example={"file": "/etc/clusterctl/secrets/osaka"},
    )
    ca_file: Directory | None = live_field(
        "The CA that signed the certificates of the other cluster's servers, as PEM.",
        default=None,
        example="/etc/clusterctl/osaka-ca.crt",
        default_text="the system's CAs",
    )
