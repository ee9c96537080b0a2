//! Records the compiler version for `oncelog_build_info`, sets a flag of the linker, and embeds the console's files in the binary.

#![allow(clippy::print_stdout, reason = "Cargo reads a build script's standard output")]
#![allow(clippy::disallowed_methods, reason = "these files are sources, not the broker's data")]

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

/// The extensions of the files in `console/` that browsers load. The other files are for the type checker.
const TYPES: [(&str, &str); 3] =
    [(".js", "text/javascript; charset=utf-8"), (".css", "text/css; charset=utf-8"), (".svg", "image/svg+xml")];

#[derive(Hash, PartialEq, Eq, PartialOrd, Ord)]
struct File {
    path: String,
    content_type: &'static str,
    bytes: Vec<u8>,
}

fn main() -> io::Result<()> {
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let version = match Command::new(rustc).arg("--version").output() {
        Ok(output) => String::from_utf8_lossy(&output.stdout).split(' ').nth(1).map(str::to_owned),
        Err(_) => None,
    };
    let version = version.unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=BUILT_WITH_RUSTC={version}");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=console");
    println!("cargo::rerun-if-env-changed=ONCELOG_REVISION");
    if supports_packed_relocations() {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
    pack_console()
}

/// The plain table of relocations has 2 MB, which every start reads into memory. glibc reads the packed one from 2.36 on,
/// and only in a native build is its version known.
fn supports_packed_relocations() -> bool {
    let is_native =
        ["HOST", "TARGET"].iter().all(|name| env::var(name).is_ok_and(|it| it == "x86_64-unknown-linux-gnu"));
    let version = || {
        let output = String::from_utf8(Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout).ok()?;
        output.trim().strip_prefix("glibc ")?.split('.').map(|part| part.parse().ok()).collect::<Option<Vec<u32>>>()
    };
    is_native && version().is_some_and(|version| version >= vec![2, 36])
}

/// Writes `console.rs`, which `http::console::files` includes.
fn pack_console() -> io::Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR").map_err(io::Error::other)?);
    let mut files = collect("")?;
    files.sort();
    let index = fs::read_to_string("console/index.html")?;
    let mut hasher = DefaultHasher::new();
    (&files, &index).hash(&mut hasher);
    let hash = format!("{:016x}", hasher.finish());

    let mut source = fs::File::create(out.join("console.rs"))?;
    writeln!(source, "const HASH: &str = {hash:?};")?;
    writeln!(source, "const INDEX: &str = {:?};", link(index, &files, &hash))?;
    writeln!(source, "const FILES: &[File] = &[")?;
    for (number, File { path, content_type, bytes }) in files.iter().enumerate() {
        let name = format!("console-{number}.gz");
        let mut encoder = GzEncoder::new(fs::File::create(out.join(&name))?, Compression::best());
        encoder.write_all(bytes)?;
        encoder.finish()?;
        writeln!(source, "File {{ path: {path:?}, content_type: {content_type:?}, gzip: include_bytes!({name:?}) }},")?;
    }
    writeln!(source, "];")
}

fn collect(folder: &str) -> io::Result<Vec<File>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(format!("console/{folder}"))? {
        let entry = entry?;
        let path = format!("{folder}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            files.extend(collect(&format!("{path}/"))?);
        } else if let Some((_, content_type)) = TYPES.iter().find(|(ending, _)| path.ends_with(ending)) {
            files.push(File { path, content_type, bytes: fs::read(entry.path())? });
        }
    }
    Ok(files)
}

/// The hash in every path keeps a new binary from being mixed with cached files. Preloading saves a round trip for each
/// level of imports.
fn link(mut index: String, files: &[File], hash: &str) -> String {
    for File { path, .. } in files {
        index = index.replace(&format!("=\"{path}\""), &format!("=\"{hash}/{path}\""));
        if path.ends_with(".js") {
            index = index.replace("</head>", &format!("<link rel=\"modulepreload\" href=\"{hash}/{path}\">\n</head>"));
        }
    }
    index
}
