// Reports the files of a command's redirections, and determines what its standard streams carry.

import { linesOfFiles } from './command-output.ts'
import { expandText, expandWords } from './expand-word.ts'
import { reportPaths } from './report-paths.ts'
import type { Shell, Streams } from './shell-state.ts'
import type { Redirection } from './syntax/shell-syntax.ts'

const documentVariantsMax = 64

export function applyRedirections(
  shell: Shell,
  redirections: readonly Redirection[],
  inherited: Streams,
): Streams {
  const { origin } = shell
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
    const files = expandWords(shell, [target])
      .flat()
      .filter((file) => !(operator.endsWith('&') && /^(\d+-?|-)$/.test(file)))
    if (/<|>>/.test(operator)) reportPaths(shell, files, { use: 'read', isPath: true })
    if (operator.includes('>')) reportPaths(shell, files, { use: 'write', isPath: true })
    if (operator === '<') streams = { ...streams, input: linesOfFiles(shell, files) }
    if (isOutput) {
      const isKept = files.some((file) => !file.startsWith('/dev/'))
      streams = { ...streams, output: isKept ? 'file' : undefined, outputFiles: files }
    }
  }
  shell.origin = origin
  return streams
}
