// Reports the files of a command's redirections, and determines what its standard streams carry.

import { linesOfFiles } from './command-output.ts'
import { expandText, expandWords } from './expand-word.ts'
import { reportPaths } from './report-paths.ts'
import type { Shell, Streams } from './shell-state.ts'
import type { Redirection } from './syntax/shell-syntax.ts'
import type { Values } from './values.ts'
import { logInspection, logWrite, targetsOf } from './writes/write-log.ts'

interface Redirected {
  readonly streams: Streams
  /**
   * Call this after the command, whose output may depend on the files that it appends to.
   *
   * @param lineCount the number of lines of standard output, if they are the same in every task
   */
  readonly logWrites: (lineCount?: number) => void
}

const documentVariantsMax = 64

export function applyRedirections(
  shell: Shell,
  redirections: readonly Redirection[],
  inherited: Streams,
): Redirected {
  const { origin } = shell
  const { descriptors } = shell.scanner.writes
  const written: { paths: Values; isAppended: boolean; isOutput: boolean }[] = []
  let streams = inherited
  for (const { operator, descriptor, target, line } of redirections) {
    shell.origin = { file: origin.file, line }
    if (operator.startsWith('<<')) {
      const texts = expandText(shell, target, operator === '<<<' ? undefined : documentVariantsMax)
      const input = texts.flatMap((text) => text.split('\n')).filter((text) => text !== '')
      streams = { ...streams, input, document: { texts, line } }
      continue
    }
    const isOutput = operator.includes('>') && (descriptor === '' || descriptor === '1')
    const words = expandWords(shell, [target]).flat()
    const files = words.filter((file) => !(operator.endsWith('&') && /^(\d+-?|-)$/.test(file)))
    const [paths, isAppended] = [targetsOf(shell, files), operator.includes('>>')]
    const opened = operator === '>&' ? descriptors.get(words[0] ?? '') : undefined
    if (opened) written.push({ paths: opened, isAppended: true, isOutput })
    else if (operator.includes('>')) written.push({ paths, isAppended, isOutput })
    else logInspection(shell, paths)
    if (Number(descriptor) > 2) descriptors.set(descriptor, isAppended ? paths : [])
    if (/<|>>/.test(operator)) reportPaths(shell, files, { use: 'read', isPath: true })
    if (operator.includes('>')) reportPaths(shell, files, { use: 'write', isPath: true })
    if (operator === '<') streams = { ...streams, input: linesOfFiles(shell, files) }
    if (isOutput) {
      const isKept = files.some((file) => !file.startsWith('/dev/'))
      streams = { ...streams, output: isKept ? 'file' : undefined, outputFiles: files }
    }
  }
  shell.origin = origin
  const logWrites = (lineCount?: number): void => {
    for (const { paths, isAppended, isOutput } of written) {
      logWrite(shell, paths, isAppended ? 'append' : 'overwrite', isOutput ? lineCount : undefined)
    }
  }
  return { streams, logWrites }
}
