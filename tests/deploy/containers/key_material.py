"""Generates keys and stores as Kafka's tutorials do: the certificates have no extensions, and so no host names."""

from pathlib import Path

from support.programs import run

PASSWORD = "store-secret"


def generate(directory: Path) -> None:
    """Writes ca.pem, truststore.jks, broker.jks, broker.p12, client.p12, and their password in the file `password`."""

    def openssl(arguments: str) -> None:
        run("openssl", *arguments.split(), cwd=directory)

    def keytool(arguments: str) -> None:
        run("keytool", "-J-XX:TieredStopAtLevel=1", *arguments.split(), "-noprompt", "-storepass", PASSWORD, cwd=directory)

    openssl("req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -days 365 -keyout ca.key -out ca.pem")
    for name in ["broker", "client"]:
        openssl(f"req -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key -out {name}.csr")
        openssl(f"x509 -req -in {name}.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 -out {name}.pem")
        openssl(f"pkcs12 -export -in {name}.pem -inkey {name}.key -certfile ca.pem -passout pass:{PASSWORD} -out {name}.p12")
    keytool(f"-importkeystore -srckeystore broker.p12 -srcstorepass {PASSWORD} -destkeystore broker.jks -deststoretype JKS")
    keytool("-importcert -file ca.pem -keystore truststore.jks -storetype JKS")
    (directory / "password").write_text(f"{PASSWORD}\n")
    # The containers run as another user.
    for path in [directory, *directory.iterdir()]:
        path.chmod(0o755 if path.is_dir() else 0o644)
