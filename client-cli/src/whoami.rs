//! `trimaran whoami`: shows the principal that a broker derives from the caller's credentials.

use trimaran_api::paths;
use trimaran_api::rest::security::{AuthorizerModeData, WhoAmI};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, printable};

pub(crate) async fn run(connection: &Connection, mut printer: Printer) -> Result {
    let caller: WhoAmI = connection.get(paths::WHOAMI, &[]).await?;
    printer.result(&caller, format_caller)
}

fn format_caller(caller: &WhoAmI) -> String {
    let access = match caller.mode {
        AuthorizerModeData::Off => "everything, because authorizer.mode is off",
        _ if caller.super_user => "everything, as a super user",
        AuthorizerModeData::Report => "everything, because authorizer.mode is report",
        AuthorizerModeData::Enforce => "what the ACLs allow",
    };
    format!(
        "Principal:  {}\nAddress:    {}\nListener:   {}\nAccess:     {access}",
        printable(&caller.principal),
        printable(&caller.host),
        printable(&caller.listener)
    )
}
