// [SYSTEM-2] Recognizes keys and credentials among the files of a system. It adds to the rules for
// installed software, because administrators keep the secrets of services there. Pure.

import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import { hasCredential as setsCredential } from '../../packing/modulefiles.ts'
import {
  inspectedText,
  isCredentialName,
  isLicenseName,
  mustNotLeave,
} from '../../packing/private-files.ts'
import { roleOf, secretIn } from '../../packing/secret-text.ts'
import { isModulefile } from './contents.ts'

/** Packages have sample tokens, so most rules apply only where a site keeps its own files. */
const settingsPaths = /\/etc\/|\.(conf|cnf|site)$/
const localPaths =
  /^\/usr\/local\/(?!.*\/((site|dist)-packages|node_modules|include|python[\d.]+)\/)/
const keyNames = /(\.(key|jks|keystore|secret|htpasswd)|_key|\/(g?shadow-?|slurmdbd\.conf))$/
/** A keytab, and a private key in DER. */
const binaryKeys = /^(05020000|30(82....|81..|[2-7].)02010[01](02|04|30))/
/** A literal value in a shell. */
const assignments = /\b([A-Z]\w{1,80})=["']?([^\s"'$`/(][^\s"';]{3,255})/g

/** @param start the start of a file; undefined for a directory */
export function hasCredential(path: string, start: Buffer | undefined): boolean {
  if (isCredentialName(path)) return true
  if (!start) return false
  if (isLicenseName(path) || binaryKeys.test(start.toString('hex', 0, 8))) return true
  if (mustNotLeave(path, start)) return true
  if (!settingsPaths.test(path) && !localPaths.test(path) && !isModulefile(path)) return false
  const text = inspectedText(start)
  return (
    keyNames.test(path) ||
    secretIn(text, roleOf(path)) !== undefined ||
    setsCredential(text) ||
    [...text.matchAll(assignments)].some(([, name, value]) => looksSecret(name!, value!))
  )
}
