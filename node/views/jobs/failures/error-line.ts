// Finds the error message at the end of a task's log, and masks the parts that differ between tasks
// with the same error. Logs are untrusted, so lines are shortened before any pattern sees them.

import { clip } from '../../../../protocol/base/clip.ts'

const lineBytesMax = 300
/** An error that is followed by more lines than this did not end the task. */
const searchedMax = 10

/** Stack frames, and what runtimes and launchers print after every error. */
const trailers = [
  /^\s+(at|from) \S/,
  /^\s+\.\.\. \d+ (more|common frames omitted)$/,
  /^Node\.js v\d/,
  /^srun: error: .*: Exited with exit code/,
  /^ERROR conda\.cli\.main_run/,
  /^make(\[\d+\])?: \*\*\* \[/,
  /^(real|user|sys) +\d/,
  /^\++ /,
  /^[^\p{L}\p{N}]*$/u,
]

const exception = /^(Caused by: |Exception in thread |panic: |[\w.]*(Error|Exception)(:|$))/
const complaint =
  /\b(error|fatal|cannot|invalid|missing|denied|not found|no such|assertion|fault)\b|what\(\)/i

/** Returns the non-blank lines, without colors and overwritten progress bars. */
export function logLines(text: string): string[] {
  return text
    .replace(/\u001b\[[0-9;]*[mK]/g, '')
    .split('\n')
    .map((line) => line.trimEnd().split('\r').at(-1)!.replaceAll('\t', '  '))
    .filter((line) => line !== '')
    .map(shortened)
}

/** Returns the last line that reads like an error, or else the last line. */
export function errorLine(lines: readonly string[]): string | undefined {
  const last = lines.filter((line) => !trailers.some((one) => one.test(line))).slice(-searchedMax)
  const found =
    (last.includes('Execution halted') ? errorOfR(lines) : undefined) ??
    last.findLast((line) => exception.test(line)) ??
    last.findLast(isErrorLike) ??
    last.at(-1)
  return found?.trim().replace(/^(Caused by: |Exception in thread "[^"]*" )/, '')
}

export function isErrorLike(line: string): boolean {
  return exception.test(line) || (complaint.test(line) && !/warning/i.test(line))
}

/** R prints calls and warnings after the error, and moves a long message to the next line. */
function errorOfR(lines: readonly string[]): string | undefined {
  const at = lines.findLastIndex((line) => /^Error\b/.test(line))
  const line = lines[at]
  if (!line?.endsWith(':')) return line
  const message = lines.slice(at).findLast((one) => one.startsWith('! ')) ?? lines[at + 1] ?? ''
  return shortened(`${line} ${message.replace(/^!? */, '')}`)
}

/** Replaces paths, file names and words that contain a digit with `*`. */
export function masked(line: string): string {
  return line
    .replace(/[^\s'"‘’`:;,=()[\]<>]+/g, (word) =>
      /[\d/\\]|\.[a-z]{1,7}\.?$/.test(word) ? '*' : word,
    )
    .replace(/\s+/g, ' ')
}

export function withoutQuotations(line: string): string {
  return line.replace(/(?<!\w)'[^']*'|"[^"]*"|‘[^’]*’/g, '*')
}

function shortened(line: string): string {
  return Buffer.byteLength(line) > lineBytesMax ? `${clip(line, lineBytesMax)}…` : line
}
