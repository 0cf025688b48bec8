//! Safe wrappers of the library's names, credentials and security contexts (RFC 2744).
//!
//! Each wrapper owns one handle, which is null or valid, and releases it when dropped. The library
//! accepts null for the optional results that are not needed here, and never writes to its inputs.

#![expect(unsafe_code, reason = "the module calls a C library")]

use std::ffi::{CStr, CString, c_int};
use std::ptr::{null, null_mut};

use crate::library::{Buffer, Handle, KeyValue, KeyValueSet, Library, Oid, OidSet, library};
use crate::{ErrorKind, KerberosError};

/// 1.2.840.113554.1.2.2, the only mechanism of RFC 4752.
const KERBEROS_V5: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
/// `GSS_KRB5_NT_PRINCIPAL_NAME`.
const PRINCIPAL_NAME: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
/// `GSS_C_NT_HOSTBASED_SERVICE`.
const HOST_BASED_SERVICE: Oid = oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

const COMPLETE: u32 = 0;
const CONTINUE_NEEDED: u32 = 1;
/// `GSS_C_MUTUAL_FLAG`, `GSS_C_SEQUENCE_FLAG` and `GSS_C_INTEG_FLAG`.
const INITIATOR_FLAGS: u32 = 2 | 8 | 32;
const MAJOR_STATUS: c_int = 1;
const MINOR_STATUS: c_int = 2;

const fn oid(encoded: &'static [u8]) -> Oid {
    Oid {
        length: encoded.len() as u32,
        elements: encoded.as_ptr(),
    }
}

/// Describes `bytes` to the library. The result must not outlive them.
const fn input(bytes: &[u8]) -> Buffer {
    Buffer {
        length: bytes.len(),
        value: bytes.as_ptr().cast_mut().cast(),
    }
}

/// A buffer that the library fills.
struct Output(&'static Library, Buffer);

impl Output {
    const fn new(library: &'static Library) -> Self {
        let (length, value) = (0, null_mut());
        Self(library, Buffer { length, value })
    }

    fn to_vec(&self) -> Vec<u8> {
        if self.1.value.is_null() {
            return Vec::new();
        }
        // SAFETY: The library has allocated and filled this many bytes.
        unsafe { std::slice::from_raw_parts(self.1.value.cast(), self.1.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: The buffer is empty, or the library has allocated it.
        unsafe { (self.0.gss_release_buffer)(&mut 0, &mut self.1) };
    }
}

/// Describes a failed call. It must run on the thread of that call, which has the detailed message.
fn failure(library: &'static Library, major: u32, minor: u32) -> KerberosError {
    let describe = |status, status_type| {
        let mut text = Output::new(library);
        // SAFETY: All pointers refer to local variables, and the mechanism is optional.
        unsafe {
            (library.gss_display_status)(&mut 0, status, status_type, null(), &mut 0, &mut text.1)
        };
        String::from_utf8_lossy(&text.to_vec()).into_owned()
    };
    // GSS_S_FAILURE says only that the minor status has the cause.
    let detail = match (major >> 16, minor) {
        (13, 1..) => describe(minor, MINOR_STATUS),
        (_, 0) => describe(major, MAJOR_STATUS),
        _ => {
            let cause = describe(minor, MINOR_STATUS);
            format!("{}: {cause}", describe(major, MAJOR_STATUS))
        }
    };
    KerberosError::new(ErrorKind::from_minor_status(minor), detail)
}

/// Runs `call` with a place for its minor status, and succeeds if it completes.
fn check(
    library: &'static Library,
    call: impl FnOnce(&mut u32) -> u32,
) -> Result<(), KerberosError> {
    let mut minor = 0;
    match call(&mut minor) {
        COMPLETE => Ok(()),
        major => Err(failure(library, major, minor)),
    }
}

/// The name of a client or a server.
pub(crate) struct Name(&'static Library, Handle);

impl Name {
    /// Parses a name such as `kafka/host@REALM`. Without a realm, it is in the default realm.
    pub(crate) fn principal(text: &str) -> Result<Self, KerberosError> {
        Self::import(text, &PRINCIPAL_NAME)
    }

    /// Returns the name of `service` on `host`, whose canonical name and realm follow from krb5.conf.
    pub(crate) fn service(service: &str, host: &str) -> Result<Self, KerberosError> {
        Self::import(&format!("{service}@{host}"), &HOST_BASED_SERVICE)
    }

    fn import(text: &str, name_type: &Oid) -> Result<Self, KerberosError> {
        let library = library()?;
        let (text, mut name) = (input(text.as_bytes()), Self(library, null_mut()));
        // SAFETY: The library copies the text and the type.
        check(library, |minor| unsafe {
            (library.gss_import_name)(minor, &text, name_type, &mut name.1)
        })?;
        Ok(name)
    }

    fn display(&self) -> Result<String, KerberosError> {
        let mut text = Output::new(self.0);
        // SAFETY: The library rejects a null handle.
        check(self.0, |minor| unsafe {
            (self.0.gss_display_name)(minor, self.1, &mut text.1, null_mut())
        })?;
        let invalid = |_| KerberosError::new(ErrorKind::Other, "the principal is not UTF-8");
        String::from_utf8(text.to_vec()).map_err(invalid)
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        // SAFETY: The handle is null or valid, and is not used again.
        unsafe { (self.0.gss_release_name)(&mut 0, &mut self.1) };
    }
}

/// `gss_cred_usage_t`.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// The keys or the tickets of one principal.
pub(crate) struct Credential(&'static Library, Handle);

impl Credential {
    /// Finds the credential of `name` in `store`, which names a keytab, a ticket cache or both.
    pub(crate) fn acquire(
        name: &Name,
        usage: Usage,
        store: &[(&CStr, &CStr)],
    ) -> Result<Self, KerberosError> {
        let library = name.0;
        let element = |(key, value): &(&CStr, &CStr)| KeyValue {
            key: key.as_ptr(),
            value: value.as_ptr(),
        };
        let elements: Vec<_> = store.iter().map(element).collect();
        let store = KeyValueSet {
            count: elements.len() as u32,
            elements: elements.as_ptr(),
        };
        let mechanism = KERBEROS_V5;
        let mechanisms = OidSet {
            count: 1,
            elements: &mechanism,
        };
        let mut credential = Self(library, null_mut());
        // SAFETY: The sets point to local variables that outlive the call.
        check(library, |minor| unsafe {
            (library.gss_acquire_cred_from)(
                minor,
                name.1,
                u32::MAX,
                &mechanisms,
                usage as c_int,
                &store,
                &mut credential.1,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(credential)
    }
}

impl Drop for Credential {
    fn drop(&mut self) {
        // SAFETY: The handle is null or valid, and is not used again.
        unsafe { (self.0.gss_release_cred)(&mut 0, &mut self.1) };
    }
}

/// One side of a security context.
pub(crate) struct Context(&'static Library, Handle);

// SAFETY: The library ties no handle to a thread, and `&mut self` excludes concurrent calls.
unsafe impl Send for Context {}
// SAFETY: A name is not tied to a thread, and only its owner uses it.
unsafe impl Send for Name {}
// SAFETY: A credential is not tied to a thread, and has a lock of its own.
unsafe impl Send for Credential {}

impl Context {
    pub(crate) fn new() -> Result<Self, KerberosError> {
        Ok(Self(library()?, null_mut()))
    }

    /// Verifies a client's ticket. Returns the context, the client's principal, and the token for a client
    /// that has asked for mutual authentication.
    pub(crate) fn accept(
        credential: &Credential,
        token: &[u8],
    ) -> Result<(Self, String, Vec<u8>), KerberosError> {
        let (library, mut context) = (credential.0, Self::new()?);
        let (mut client, mut reply) = (Name(library, null_mut()), Output::new(library));
        // Kerberos needs only one token, so a request to continue is an error too.
        // SAFETY: The credential is valid, and all other pointers refer to local variables.
        check(library, |minor| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                &mut context.1,
                credential.1,
                &input(token),
                null_mut(),
                &mut client.1,
                null_mut(),
                &mut reply.1,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        Ok((context, client.display()?, reply.to_vec()))
    }

    /// Advances the client's side with the server's token, which is empty at first. Returns the token for
    /// the server, and whether the server has proved its identity.
    pub(crate) fn initiate(
        &mut self,
        credential: &Credential,
        server: &Name,
        token: &[u8],
    ) -> Result<(Vec<u8>, bool), KerberosError> {
        let (mut minor, mut output) = (0, Output::new(self.0));
        // SAFETY: The handles are valid, or null for a new context. The library copies the mechanism.
        let major = unsafe {
            (self.0.gss_init_sec_context)(
                &mut minor,
                credential.1,
                &mut self.1,
                server.1,
                &KERBEROS_V5,
                INITIATOR_FLAGS,
                0,
                null_mut(),
                &input(token),
                null_mut(),
                &mut output.1,
                null_mut(),
                null_mut(),
            )
        };
        match major {
            COMPLETE | CONTINUE_NEEDED => Ok((output.to_vec(), major == COMPLETE)),
            _ => Err(failure(self.0, major, minor)),
        }
    }

    /// Protects the integrity of `message` with the session key.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let (message, mut token) = (input(message), Output::new(self.0));
        // SAFETY: The library rejects a context that is null or incomplete.
        check(self.0, |minor| unsafe {
            (self.0.gss_wrap)(minor, self.1, 0, 0, &message, null_mut(), &mut token.1)
        })?;
        Ok(token.to_vec())
    }

    /// Verifies a token of the other side, and returns its message.
    pub(crate) fn unwrap_token(&mut self, token: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let (token, mut message) = (input(token), Output::new(self.0));
        // SAFETY: The library rejects a context that is null or incomplete.
        let result = check(self.0, |minor| unsafe {
            let output = &mut message.1;
            (self.0.gss_unwrap)(minor, self.1, &token, output, null_mut(), null_mut())
        });
        // A failed integrity check here says nothing about the keytab.
        result.map_err(|error| KerberosError::new(ErrorKind::Other, error.detail()))?;
        Ok(message.to_vec())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if !self.1.is_null() {
            // SAFETY: The handle is valid, and is not used again.
            unsafe { (self.0.gss_delete_sec_context)(&mut 0, &mut self.1, null_mut()) };
        }
    }
}

/// Runs `call` with a `krb5_context`, unless the library cannot read its configuration.
fn with_krb5_context<T>(call: impl FnOnce(&Library, Handle) -> Option<T>) -> Option<T> {
    let (library, mut context) = (library().ok()?, null_mut());
    // SAFETY: The pointer refers to a local variable.
    if unsafe { (library.krb5_init_context)(&mut context) } != 0 {
        return None;
    }
    let result = call(library, context);
    // SAFETY: The context is valid, and is not used again.
    unsafe { (library.krb5_free_context)(context) };
    result
}

/// Returns `default_realm` of krb5.conf.
pub(crate) fn default_realm() -> Option<String> {
    // SAFETY: A successful call returns a C string, which is copied before it is freed.
    with_krb5_context(|library, context| unsafe {
        let mut realm = null_mut();
        if (library.krb5_get_default_realm)(context, &mut realm) != 0 {
            return None;
        }
        let text = CStr::from_ptr(realm).to_str().ok().map(str::to_owned);
        (library.krb5_free_default_realm)(context, realm);
        text
    })
}

/// Discards the tickets in the cache `name`.
pub(crate) fn destroy_cache(name: &CStr) {
    // SAFETY: Only a resolved cache is destroyed, which also releases its handle.
    with_krb5_context(|library, context| unsafe {
        let mut cache = null_mut();
        let is_resolved = (library.krb5_cc_resolve)(context, name.as_ptr(), &mut cache) == 0;
        is_resolved.then(|| (library.krb5_cc_destroy)(context, cache))
    });
}

pub(crate) fn c_string(text: String) -> Result<CString, KerberosError> {
    CString::new(text).map_err(|error| KerberosError::new(ErrorKind::Other, error))
}
