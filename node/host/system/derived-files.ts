// [SYSTEM-9] Recognizes the files that the tools of packages generate from other files. Each must have
// its usual path and format, so that no other file is sent in its place. Pure.

const line = (pattern: string): RegExp => new RegExp(`^((${pattern})?\\n)*$`)
const binary = /\0/
const anyText = /^(?!#!)/
const certificates =
  /^(#[^\n]*\n|\s|-----BEGIN ((TRUSTED )?CERTIFICATE)-----[\w+/=\s]+-----END \2-----)*$/

const formats = Object.entries({
  '/etc/ld\\.so\\.cache': /^(glibc-)?ld\.so/,
  '/usr/lib/locale/(locale-archive|[^/]+/(LC_[A-Z]+|LC_MESSAGES/SYS_LC_MESSAGES))': binary,
  '/etc/(ssl/certs|pki/ca-trust/extracted)/.+\\.(crt|pem)': certificates,
  '/etc/(ssl/certs|pki|pki/ca-trust/extracted)/(java/cacerts|edk2/cacerts\\.bin)': binary,
  '/etc/crypto-policies/(config|state/(current|CURRENT\\.pol)|back-ends/\\w+\\.(config|txt))':
    anyText,
  '/etc/(default/locale|locale\\.conf)': line('#.*|L[A-Z_]+="?[\\w.@:-]*"?'),
  '/etc/(timezone|papersize|shells)': line('#.*|[\\w/+.-]+'),
  '/etc/locale\\.gen': line('#.*|[\\w.@-]+ [\\w-]+ *'),
  '/etc/python[\\d.]*/debian_config': /^\[DEFAULT\]/,
  '/etc/xml/(catalog|[\\w.-]+\\.xml)(\\.old)?': /^<\?xml[^]{0,300}<catalog/,
  '/usr/lib(64)?/(.+/)?(gconv-modules|giomodule|immodules|loaders)\\.cache': anyText,
  '/usr/lib(64)?/(.+/)?graphviz/config\\d\\w?': anyText,
  '/usr/lib(64)?/jvm/.+/classes\\w*\\.jsa': binary,
  '/usr/share/(glib-2\\.0/schemas/gschemas\\.compiled|icons/[^/]+/icon-theme\\.cache)': binary,
  '/usr/share/mime/[a-z-]+/[^/]+\\.xml': /^<\?xml[^]{0,100}<mime-type /,
  '/usr/share/mime/(XMLnamespaces|aliases|(generic-)?icons|globs2?|(tree)?magic|mime\\.cache|subclasses|types|version)':
    anyText,
  '/usr/share/(info/dir(\\.old)?|(texlive/)?texmf[\\w-]*/ls-R)': anyText,
}).map(([path, format]) => ({ path: new RegExp(`^${path}$`), format }))

/** @param start the start of the file */
export function isGenerated(path: string, start: Buffer): boolean {
  return formats.some((one) => one.path.test(path) && one.format.test(start.toString('latin1')))
}

export function isGeneratedPath(path: string): boolean {
  return formats.some((one) => one.path.test(path))
}

/** Returns the source of a file in Python's cache, and the sizes of it that the header may state. */
export function bytecodeSource(path: string, start: Buffer) {
  const [, directory, name] =
    /^(.*)\/__pycache__\/([^/]+?)\.\w+-?\d+(\.opt-\d)?\.pyc$/.exec(path) ?? []
  if (name === undefined || start.length < 16) return undefined
  // Python 3.7 has inserted a field before the size.
  return { path: `${directory}/${name}.py`, sizes: [8, 12].map((at) => start.readUInt32LE(at)) }
}
