// Replaces the module names in a job script with their full names. Every host, of any version, then
// loads the same version as the home. Line numbers stay the same.

const command =
  /(?<=^|[;&|({]|\b(?:if|then|else|do)\s)(\s*(?:module(?:\s+-[\w-]+)*\s+(?:try-)?(?:load|add)|ml(?:\s+(?:try-)?(?:load|add))?)\s)([^;&|<>()#]*)/g
const documentStart = /(?<!<)<<-?\s*["'\\]?([A-Za-z_]\w*)/
const ownCopy = /\b(cp|cat|rsync|tar|\w+sum)\s.{0,200}\$\{?(0|BASH_SOURCE)/

/**
 * Returns undefined unless the command that starts at `line` spells the name out. Text that may
 * become part of the results is not changed: a here-document, and a script that copies itself.
 */
export function withFullName(
  script: string,
  {
    line,
    name,
    fullName,
  }: { readonly line: number; readonly name: string; readonly fullName: string },
): string | undefined {
  const lines = script.split('\n')
  if (isInDocument(lines, line) || ownCopy.test(script)) return undefined
  let end = line
  while (lines[end - 1]?.endsWith('\\')) end++
  const before = lines.slice(line - 1, end).join('\n')
  let isComputed = false
  const after = before.replaceAll(command, (_, start: string, operands: string) => {
    isComputed ||= /[$`]/.test(operands)
    const replaced = operands.replaceAll(/[^\s"'\\]+/g, (word) => (word === name ? fullName : word))
    return start + replaced
  })
  if (after === before || isComputed || /\b(sw|swap|switch)\s/.test(before)) return undefined
  return lines.toSpliced(line - 1, end - line + 1, after).join('\n')
}

function isInDocument(lines: readonly string[], line: number): boolean {
  let end: string | undefined
  for (const text of lines.slice(0, line - 1)) {
    if (end === undefined) end = documentStart.exec(text.replace(/(^|\s)#.*/, ''))?.[1]
    else if (text.trim() === end) end = undefined
  }
  return end !== undefined
}
