//! `kafka-storage` and `kafka-server-start`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::Result;
use trimaran_types::ClusterId;

use super::{Call, assert_fails, output};

#[tokio::test]
async fn format_records_its_arguments_once() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path().display();
    fs::write(
        format!("{root}/file"),
        format!("log.dirs={root}/a,{root}/b"),
    )?;
    let id: ClusterId = output("kafka-storage random-uuid").await?.trim().parse()?;
    let format = format!("kafka-storage.sh format -c {root}/file");
    for (arguments, cause) in [
        ("-S SCRAM-SHA-256=[name=a]", "--add-scram expects"),
        ("-I 1@host:9093", "id@host:port:directory-id"),
        ("--standalone -N", "cannot be used with"),
    ] {
        assert_fails(&format!("{format} -t {id} {arguments}"), cause).await?;
    }
    let user = r"SCRAM-SHA-256=[name=a,password=b\c]";
    output(&format!("{format} -t {id} --standalone --add-scram {user}")).await?;
    assert_fails(&format!("{format} -t {id}"), "is already formatted").await?;
    assert_fails(&format!("{format} -t other -g"), "Invalid cluster.id").await?;
    let again = output(&format!("{format} -t {id} --ignore-formatted")).await?;
    assert_eq!(again, "All of the log directories are already formatted.\n");
    let file = format!("{root}/a/bootstrap.properties");
    let user = user.replace('\\', r"\\");
    let expected =
        format!("cluster.id={id}\ninitial.controllers=standalone\nbootstrap.scram.0={user}\n");
    assert_eq!(fs::read_to_string(&file)?, expected);
    assert_eq!(fs::metadata(&file)?.permissions().mode() & 0o777, 0o600);
    for (config, data) in [("missing", "c"), ("file", "d")] {
        let call = Call::new(&format!("kafka-storage format -t {id} -c {root}/{config}"))?;
        call.variable("KAFKA_LOG_DIRS", &format!("{root}/{data}"))
            .run("", 0)
            .await?;
        assert!(fs::exists(format!("{root}/{data}/bootstrap.properties"))?);
    }
    Ok(())
}

#[tokio::test]
async fn server_start_passes_its_file_and_overrides_to_the_server() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, "node.id=invalid")?;
    let start = format!(
        "kafka-server-start.sh {} --check-config",
        file.path().display()
    );
    let (_, error) = Call::new(&start)?.run("", 2).await?;
    assert!(error.contains("node.id"), "{error}");
    let text = output(&format!("{start} --override node.id=1")).await?;
    assert!(text.contains("the configuration is usable"), "{text}");
    Ok(())
}
