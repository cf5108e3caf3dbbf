// Updates PATH when a script activates a conda or virtual environment, whose own scripts the scan
// does not follow. Otherwise later commands would resolve to the environment of the submission.

import { parseArguments, textAt } from './arguments.ts'
import { isDirectory, spend } from './file-lookup.ts'
import { basename, dirname, join } from './posix-path.ts'
import { absoluteForms } from './report-paths.ts'
import { bounded, peek, setVariable, type Shell } from './shell-state.ts'
import { unknown, type Values } from './values.ts'

export function activateEnvironment(shell: Shell, fields: readonly Values[]): void {
  const program = basename(textAt(fields, 0))
  const isConda = /^(conda|mamba|micromamba)$/.test(program)
  if (!isConda && program !== 'source' && program !== '.') return
  if (!/^activate(\.c?sh)?$/.test(basename(textAt(fields, 1)))) return
  const [names] = parseArguments(fields.slice(2)).operands
  const scripts = (fields[1] ?? []).filter((file) => file.includes('/'))
  const own = scripts.flatMap((file) => absoluteForms(shell, file)).map((one) => join(one, '../..'))
  const prefixes = names ? names.flatMap((name) => prefixesOf(shell, name, own)) : own
  const [path = ''] = peek(shell, 'PATH')
  const paths = prefixes.map((prefix) => `${prefix}/bin:${path}`.slice(0, 65_536))
  if (paths.length > 0) setVariable(shell, 'PATH', [bounded(paths)])
  const variable = names ? 'CONDA_PREFIX' : 'VIRTUAL_ENV'
  setVariable(shell, variable, [prefixes.length > 0 ? bounded(prefixes) : [unknown]])
}

function prefixesOf(shell: Shell, name: string, given: Values): Values {
  if (name.includes('/')) return absoluteForms(shell, name)
  spend(shell.scanner.lookup, 'words', shell.scanner.paths.size >> 4)
  const sourced = [...shell.scanner.paths.values()]
    .filter(({ path }) => path.endsWith('/etc/profile.d/conda.sh'))
    .map(({ path }) => join(path, '../../..'))
  const bases = [
    ...given,
    ...sourced,
    ...peek(shell, 'CONDA_EXE').map((path) => dirname(dirname(path))),
    ...peek(shell, 'MAMBA_ROOT_PREFIX'),
    ...peek(shell, 'HOME').map((home) => join(home, '.conda')),
  ]
  return bases
    .map((base) => (name === 'base' ? base : join(base, 'envs', name)))
    .filter((prefix) => isDirectory(shell.scanner.lookup, prefix))
    .slice(0, 1)
}
