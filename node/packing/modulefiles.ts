// Recognizes modulefiles, and writes the stand-in for one that must not leave the site [EXPORT-3].

import { withheldDirectory } from '../../protocol/rules/jobs/platform/home-software.ts'
import { looksSecret } from '../../protocol/rules/jobs/secret-variables.ts'
import { secretIn } from './secret-text.ts'

/** These select the default versions. They are evaluated without being loaded. */
export const defaultsFiles = /\/\.(version|modulerc(\.lua)?)$/
/** As in EasyBuild's EBVERSIONLIBSECRET. */
const version = /^\d+\.\d/
const keyNames = /^KEY_|LICEN[CS]E_(ID|CODE)$/

/** @param text undefined if the file is unreadable */
export function isModulefile(path: string, text: string | undefined): boolean {
  return (
    !defaultsFiles.test(path) && (path.endsWith('.lua') || (text?.startsWith('#%Module') ?? true))
  )
}

export function hasCredential(modulefile: string): boolean {
  const literals =
    /\b(?:set|push)env(?:[ \t]{1,40}(\w{1,80})[ \t]{1,80}["{]?|\( ?["'](\w{1,80})["'][ \t,]{1,80}["'])([^\s"'$/[][^\s"'}]{3,255})/g
  return (
    secretIn(modulefile, 'settings') !== undefined ||
    [...modulefile.matchAll(literals)].some(
      ([, tcl, lua, value]) =>
        !version.test(value!) &&
        (keyNames.test((tcl ?? lua)!) || looksSecret((tcl ?? lua)!, value!)),
    )
  )
}

export function standInFor(path: string): string {
  const marker = withheldDirectory + path
  const message = `"this module is available only at the job's home site"`
  return path.endsWith('.lua')
    ? `if mode() == "load" then
  isFile("${marker.replaceAll(/["\\\n]/g, '\\$&')}")
  LmodError(${message})
end
`
    : `#%Module
if {[module-info mode load]} {
  file exists "${marker.replaceAll(/["\\$[\]{}]/g, '\\$&')}"
  error ${message}
}
`
}
