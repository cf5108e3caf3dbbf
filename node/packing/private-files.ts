// Recognizes the credentials and license keys among the files of installed software. Pure.

import { hasLicenseKey } from './license-keys.ts'
import { hasPrivateKey, roleOf, secretIn } from './secret-text.ts'

export const inspectedBytesMax = 64 * 1024

const credentialNames = new RegExp(
  '^(id_(rsa|dsa|ecdsa|ed25519)(_sk)?|x509up_u\\d+|krb5cc_\\w+|userkey\\.pem|.*\\.(keytab|p12|pfx)|' +
    '\\.(netrc|pgpass|git-credentials|condarc|mambarc|npmrc|pypirc|s3cfg|boto|cdsapirc|' +
    'Xauthority|my\\.cnf|vault-token|\\w+_history))$',
)
const credentialDirectories =
  /\/\.(ssh|gnupg|aws|azure|kube|docker|globus|password-store|kaggle|irods)(\/|$)/

/** Users add their variables to these. */
export const activationFiles = /\/(bin\/(post)?activate[^/]*|activate\.d\/[^/]+|conda-meta\/state)$/
export const packageDirectories =
  /\/(s?bin|lib\w*|include|share|site-packages|node_modules|conda-meta)\//
/** The terms of a license, such as LICENSE.txt, must accompany every copy. */
const licenseNames = /(\.lic|licen[cs]e[^/]*\.(dat|key)|\/\.flexlmrc)$/i
/** The formats of FlexNet and RLM. */
const licenseLines =
  /^((SERVER|HOST) \S+ \S+ \d+\s*$|USE_SERVER\s*$|(FEATURE|INCREMENT|LICENSE) \S+ \S+ [\d.]+ (permanent|\d+-\w+-\d+) )/m
/** FreeSurfer's key has an address and a number. */
const registration = /^\S+@\S+\r?\n\d+\r?\n \*/
/** Administrators edit these, unless they belong to a package of a language. */
const editedFiles = /\/(s?bin|etc|easybuild|\.spack)\/|\.(t?csh|bash|site)$/
const languagePackages =
  /\/((site|dist)-packages|node_modules|conda-meta|include|python[\d.]+|perl5?|doc|man)\//
/** EasyBuild and Spack record the builder's variables, in files that may be large or compressed. */
export const buildLogs =
  /\/(easybuild\/[^/]+\.(log(\.\w+)?|md)|\.spack\/[^/]*(build|environment)[^/]*)$/

export function isCredentialName(path: string): boolean {
  return (
    credentialNames.test(path.slice(path.lastIndexOf('/') + 1)) || credentialDirectories.test(path)
  )
}

export function isLicenseName(path: string): boolean {
  return licenseNames.test(path)
}

/** Returns whether a small file of the site's software has a private key, a license key or a login. */
export function mustNotLeave(path: string, bytes: Buffer): boolean {
  const text = inspectedText(bytes)
  if (hasPrivateKey(text) || licenseLines.test(text) || registration.test(text)) return true
  if (hasLicenseKey(path, text, bytes.length)) return true
  const isEdited =
    !languagePackages.test(path) && (editedFiles.test(path) || roleOf(path) !== 'other')
  return (
    (isEdited || activationFiles.test(path) || mayBeLogin(path)) && !!secretIn(text, roleOf(path))
  )
}

/** Returns '' for a binary file. */
export function inspectedText(bytes: Buffer): string {
  // Editors on Windows write byte order marks, and PowerShell writes UTF-16.
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return bytes.toString('utf16le', 2)
  return bytes.includes(0) ? '' : bytes.toString('latin1', bytes[0] === 0xef ? 3 : 0)
}

/** The code and the data of packages have sample tokens, and the software fails without them. */
export function mayBeLogin(path: string): boolean {
  if (packageDirectories.test(path)) return /\.(pem|key)$|\/(\.env[^/]*|token)$/.test(path)
  return roleOf(path) !== 'other' || /\/[^./]+$/.test(path)
}
