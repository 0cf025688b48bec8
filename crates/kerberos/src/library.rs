//! Loads `libgssapi_krb5`, and declares its types and functions as `gssapi.h`, `gssapi_ext.h` and
//! `krb5.h` do.

#![expect(unsafe_code, reason = "the module loads a C library")]

use std::ffi::{c_char, c_int, c_void};
use std::io;
use std::sync::OnceLock;

use crate::{ErrorKind, KerberosError};

const FILE_NAME: &str = "libgssapi_krb5.so.2";

/// A pointer to an object of the library, or null.
pub(crate) type Handle = *mut c_void;

/// `gss_buffer_desc`.
#[repr(C)]
pub(crate) struct Buffer {
    pub(crate) length: usize,
    pub(crate) value: *mut c_void,
}

/// `gss_OID_desc`.
#[repr(C)]
pub(crate) struct Oid {
    pub(crate) length: u32,
    pub(crate) elements: *const u8,
}

/// `gss_OID_set_desc`.
#[repr(C)]
pub(crate) struct OidSet {
    pub(crate) count: usize,
    pub(crate) elements: *const Oid,
}

/// `gss_key_value_element_desc`.
#[repr(C)]
pub(crate) struct KeyValue {
    pub(crate) key: *const c_char,
    pub(crate) value: *const c_char,
}

/// `gss_key_value_set_desc`.
#[repr(C)]
pub(crate) struct KeyValueSet {
    pub(crate) count: u32,
    pub(crate) elements: *const KeyValue,
}

/// Declares [`Library`] with one field for each function.
macro_rules! functions {
    ($(fn $name:ident($($parameter:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        /// The functions of the library, which is never unloaded.
        pub(crate) struct Library {
            $(pub(crate) $name: unsafe extern "C" fn($($parameter: $type),*) $(-> $result)?,)*
            _loaded: libloading::Library,
        }

        impl Library {
            fn load() -> Result<Self, libloading::Error> {
                // SAFETY: The library's initialisers have no preconditions. Each function has the type
                // that the headers declare, which the version in the file name keeps stable.
                unsafe {
                    let loaded = libloading::Library::new(FILE_NAME)?;
                    Ok(Self {
                        $($name: *loaded.get(stringify!($name).as_bytes())?,)*
                        _loaded: loaded,
                    })
                }
            }
        }
    };
}

functions! {
    fn gss_import_name(minor: *mut u32, text: *const Buffer, name_type: *const Oid, name: *mut Handle) -> u32;
    fn gss_display_name(minor: *mut u32, name: Handle, text: *mut Buffer, name_type: *mut *const Oid) -> u32;
    fn gss_release_name(minor: *mut u32, name: *mut Handle) -> u32;
    fn gss_acquire_cred_from(
        minor: *mut u32, name: Handle, lifetime: u32, mechanisms: *const OidSet, usage: c_int,
        store: *const KeyValueSet, credential: *mut Handle, actual_mechanisms: *mut *mut OidSet,
        actual_lifetime: *mut u32
    ) -> u32;
    fn gss_release_cred(minor: *mut u32, credential: *mut Handle) -> u32;
    fn gss_init_sec_context(
        minor: *mut u32, credential: Handle, context: *mut Handle, target: Handle, mechanism: *const Oid,
        flags: u32, lifetime: u32, bindings: Handle, input: *const Buffer,
        actual_mechanism: *mut *const Oid, output: *mut Buffer, actual_flags: *mut u32,
        actual_lifetime: *mut u32
    ) -> u32;
    fn gss_accept_sec_context(
        minor: *mut u32, context: *mut Handle, credential: Handle, input: *const Buffer, bindings: Handle,
        client: *mut Handle, mechanism: *mut *const Oid, output: *mut Buffer, flags: *mut u32,
        lifetime: *mut u32, delegated: *mut Handle
    ) -> u32;
    fn gss_delete_sec_context(minor: *mut u32, context: *mut Handle, output: *mut Buffer) -> u32;
    fn gss_wrap(
        minor: *mut u32, context: Handle, encrypt: c_int, quality: u32, input: *const Buffer,
        is_encrypted: *mut c_int, output: *mut Buffer
    ) -> u32;
    fn gss_unwrap(
        minor: *mut u32, context: Handle, input: *const Buffer, output: *mut Buffer,
        is_encrypted: *mut c_int, quality: *mut u32
    ) -> u32;
    fn gss_display_status(
        minor: *mut u32, status: u32, status_type: c_int, mechanism: *const Oid, position: *mut u32,
        text: *mut Buffer
    ) -> u32;
    fn gss_release_buffer(minor: *mut u32, buffer: *mut Buffer) -> u32;
    fn krb5_init_context(context: *mut Handle) -> i32;
    fn krb5_free_context(context: Handle);
    fn krb5_get_default_realm(context: Handle, realm: *mut *mut c_char) -> i32;
    fn krb5_free_default_realm(context: Handle, realm: *mut c_char);
    fn krb5_cc_resolve(context: Handle, name: *const c_char, cache: *mut Handle) -> i32;
    fn krb5_cc_destroy(context: Handle, cache: Handle) -> i32;
}

pub(crate) fn library() -> Result<&'static Library, KerberosError> {
    static LIBRARY: OnceLock<Result<Library, KerberosError>> = OnceLock::new();
    let load = || Library::load().map_err(|error| KerberosError::new(ErrorKind::Library, error));
    LIBRARY.get_or_init(load).as_ref().map_err(Clone::clone)
}

/// Loads the library, unless an earlier call has.
///
/// # Errors
/// Fails if the library is not installed.
pub fn check_library() -> Result<(), KerberosError> {
    library().map(drop)
}

/// Makes the library read `path` instead of `/etc/krb5.conf`.
///
/// # Errors
/// Fails if the process has started a second thread. The library takes the path only from the
/// environment, which cannot be changed while another thread may read it.
pub fn use_config_file(path: &str) -> io::Result<()> {
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process already has several threads"));
    }
    // SAFETY: This is the only thread.
    unsafe { std::env::set_var("KRB5_CONFIG", path) };
    Ok(())
}
