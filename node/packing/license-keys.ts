// [EXPORT-2] Tells a file with a serial number or a license key from the terms of a license. Pure.

const licenseWords =
  /(^|[^a-z])(licen[cs]e|lic|serial|activation|registration|(product|reg)[_-]?key)/i
/** Text and data files. Source code and documents have other suffixes. */
const plainSuffix =
  /^[^.]*$|^\.[^.]+$|\.(txt|text|ini|cfg|conf|xml|json|ya?ml|bin|file|info|properties)$/i
const settingsDirectory = /\/(etc|conf(ig)?|licen[cs](es?|ing))\/[^/]+$/i
const label = String.raw`serial([ _-]?(number|num|no\.?|nr\.?|code|key))?|s/n|(licen[cs]e|product|activation|registration|installation)[ _-]?(key|code|number|no\.?|id)`
const labeledValue = new RegExp(
  `(?<![a-z])(${label})[\\s"':=#>]{1,40}(is )?([\\w+/-]{6,200})`,
  'gi',
)
const labeledField = new RegExp(`^\\W{0,8}(${label})[ \t]{0,40}[:=][ \t]{0,40}\\S+\\s*$`, 'im')
const terms =
  /copyright|\(c\)|©|warrant|permi(ssion|tted)|redistribut|public domain|spdx|\b(l?gpl|mit|bsd|apache|mozilla)\b/i
/** Groups of capitals and digits, or a long number or code. */
const groups = /^([A-Z\d]{4,8}-){2,}[A-Z\d]{4,12}$/
const code = /^(?=(\D*\d){4})[\w+/=-]{6,}$/
const dateOrYears = /^(\d{4}-\d\d-\d\d|((19|20)\d\d-?)+)$/

/** @param text '' for a binary file */
export function hasLicenseKey(path: string, text: string, sizeBytes: number): boolean {
  const name = path.slice(path.lastIndexOf('/') + 1)
  if (!plainSuffix.test(name)) return false
  const isNamed = licenseWords.test(name)
  if (!isNamed && !settingsDirectory.test(path)) return false
  const isCode = (word: string): boolean =>
    groups.test(word) || (code.test(word) && !dateOrYears.test(word))
  if ([...text.matchAll(labeledValue)].some((match) => isCode(match.at(-1)!))) return true
  // Programs and their data have such names as serial or lic too.
  if (!/^\.?(\w+[_.-])?(licen[cs]e|serial[_-]?n|(product|reg)[_-]?key)/i.test(name)) return false
  if (text === '') return sizeBytes > 0 && !/\/s?bin\//.test(path)
  if (text.startsWith('#!') || /^licen[cs]es/i.test(name)) return false
  if (labeledField.test(text)) return true
  if (/\/(etc|conf(ig)?)\/[^/]+$/.test(path) && !terms.test(text)) return true
  const words = text.split(/[\s"'<>,;=]+/).map((word) => word.replace(/^\w+:|\.$/g, ''))
  return words.some(terms.test(text) ? (word) => groups.test(word) : isCode)
}
