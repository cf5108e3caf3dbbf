// Who may import what: the architecture, as far as a machine can keep it. Types count like values,
// because a type that is known is a dependency too. Each outside thing has one door; a new package,
// a new folder or a new door is added here, on purpose, and nowhere else.

import { posix } from 'node:path'
import { importsOf, type Import } from './source-text.ts'

/**
 * The order of what stands in a folder: each imports only what stands to its right, and names that
 * are joined by `|` do not import each other. Folders that are not here need no order.
 */
export const orders: Readonly<Record<string, string>> = {
  protocol: 'machine | scripts | accounting → rules → base',
  'protocol/rules': 'audit → market → jobs → ledger',
  'protocol/machine':
    'step → timers → restart | refresh → operator | federation → home | host → ledger → links → ' +
    'model',
  'protocol/scripts':
    'explain-rows | interpreter | site-defaults | site-templates | ' +
    'script-modules → script-warnings | job-document | directives → ' +
    'encoding-check | job-environment | slurm | pbs | lsf | grid-engine → options',
  node:
    'start | service-manager → open-frontends → open-core → open-storage | open-network → ' +
    'self | open-driver | perform → console → api → notify | monitoring | users → ' +
    'views | serving → home | host | site → config | ledger → loop → http | net | scheduler | staging | store → system',
  'node/scheduler':
    'measured-driver → slurm | grid-engine | pbs | lsf | htcondor → batch | embedded → ' +
    'processes → tranche-store | largest → driver',
  cli:
    'build | main → command-table → help | completion | man → ' +
    'command-syntax → demo.ts | help-pages → commands → compat | demo → accounting | ' +
    'submit → jobs | verify → base',
  'cli/compat': 'command-set → slurm | pbs | lsf | grid-engine | drmaa → batch',
}

/** Package or built-in module (or a prefix that ends in `/`) → the files or folders that may. */
const doors: readonly (readonly [module: string, mayImport: readonly string[]])[] = [
  ['@noble/', ['protocol/base/crypto.ts', 'node/console/page/shared/node-crypto.ts', 'test/']],
  ['sodium-native', ['cli/verify/signature-check.ts', 'test/']],
  ['@marcbachmann/cel-js', ['protocol/rules/jobs/requirements.ts']],
  [
    'node:crypto',
    [
      'protocol/base/crypto.ts',
      'node/system/entropy.ts',
      'node/site/identity.ts',
      'cli/base/user-key.ts',
      'test/',
    ],
  ],
  [
    'node:child_process',
    [
      'node/scheduler/processes/exec.ts',
      'node/scheduler/processes/starter.ts',
      'node/scheduler/processes/starter-process.ts',
      'cli/demo/',
      'cli/compat/batch/copy-back-helper.ts',
      'cli/compat/drmaa/library.ts',
      'cli/build/archive.ts',
      'cli/commands/start.ts',
      'cli/base/sign-ssh.ts',
      'cli/base/open-browser.ts',
      'test/',
    ],
  ],
  ['node:timers', ['node/system/clock.ts', 'cli/', 'test/']],
  ['node:perf_hooks', ['node/system/clock.ts', 'test/']],
  ['node:worker_threads', ['node/', 'cli/verify/', 'test/']],
  ['libp2p', ['node/net/', 'test/']],
  ['@libp2p/', ['node/net/', 'test/']],
  ['@chainsafe/', ['node/net/', 'test/']],
  ['@multiformats/', ['node/net/', 'test/']],
  ['level', ['node/store/level.ts', 'test/']],
  ['ignore', ['cli/compat/batch/ignore-file.ts']],
  ['smol-toml', ['node/config/']],
  ['valibot', ['node/']],
  ['preact', ['node/console/page/']],
  ['playwright-core', ['test/node/console/']],
  ['axe-core', ['test/node/console/']],
  ['uvu', ['test/harness.ts']],
  ['fast-check', ['test/property.ts']],
  ['esbuild', ['cli/build/bundle.ts', 'node/console/page-build.ts', 'test/sim/mutants/bundle.ts']],
  ['node:test', []],
  ['node:assert', []],
]

/** What the command line may load, but only when the command that needs it runs. */
const lazyForCli = [
  'node/start.ts',
  'node/service-manager.ts',
  'node/site/enroll.ts',
  'node/site/repair.ts',
  'node/site/lock.ts',
  'node/config/reference.ts',
  'node/console/offline.ts',
  'node/site/restore.ts',
  'node/console/page-build.ts',
]

/** What is wrong with the imports of one file, a sentence each, with the line. */
export function importViolations(path: string, source: string): string[] {
  return importsOf(source, path).flatMap((one) => {
    const problem = one.specifier.startsWith('.')
      ? relativeProblem(path, one)
      : doorProblem(path, one.specifier)
    return problem === undefined ? [] : [`${path}:${one.line}: ${problem}`]
  })
}

/** What the folders of the program may import. */
const sides: Readonly<Record<string, readonly string[]>> = {
  protocol: ['protocol/'],
  node: ['protocol/', 'node/'],
  cli: ['protocol/', 'cli/', 'node/http/api/'],
}

function relativeProblem(path: string, one: Import): string | undefined {
  if (!/\.tsx?$/.test(one.specifier)) return `'${one.specifier}' must end in .ts or .tsx`
  const target = posix.join(posix.dirname(path), one.specifier)
  if (path.startsWith('test/')) return undefined
  if (target.startsWith('test/')) return `nothing outside test/ imports ${target}`
  const [folder = ''] = path.split('/')
  const seen = sides[folder]
  if (seen === undefined) return `${folder} is no folder of the architecture`
  if (folder === 'cli' && lazyForCli.includes(target)) {
    return one.dynamic ? undefined : `${target} is loaded with import(), where it is needed`
  }
  return under(target, seen, `${folder}/`) ?? orderProblem(path, target)
}

function under(target: string, allowed: readonly string[], who: string): string | undefined {
  if (allowed.some((prefix) => target.startsWith(prefix))) return undefined
  return `${who} imports only ${allowed.join(', ')}; not ${target}`
}

/** What two files have to do with each other is decided in the deepest folder that holds both. */
function orderProblem(path: string, target: string): string | undefined {
  const [mine, other] = [path.split('/'), target.split('/')]
  const depth = mine.findIndex((part, index) => part !== other[index])
  const folder = mine.slice(0, depth).join('/')
  const order = orders[folder]
  if (order === undefined) return undefined
  const places = [mine, other].map((parts) => placeIn(order, parts[depth] ?? ''))
  const unknown = [mine, other][places.indexOf(-1)]?.[depth]
  if (unknown !== undefined) {
    return `${unknown} has no place in the order of ${folder}/ (test/import-rules.ts)`
  }
  if (places[0]! < places[1]!) return undefined
  return `${mine[depth]} imports no ${other[depth]}: the order in ${folder}/ is ${order}`
}

/** A file stands there with its ending only where a folder has the same name. */
function placeIn(order: string, name: string): number {
  const steps = order.split(' → ').map((step) => step.split(' | '))
  const exact = steps.findIndex((names) => names.includes(name))
  return exact >= 0
    ? exact
    : steps.findIndex((names) => names.includes(name.replace(/\.tsx?$/, '')))
}

function doorProblem(path: string, specifier: string): string | undefined {
  const door = doors.find(
    ([name]) => specifier === name || specifier.startsWith(name.endsWith('/') ? name : `${name}/`),
  )
  if (door) {
    const allowed = door[1]
    if (allowed.some((prefix) => path.startsWith(prefix))) return undefined
    return `'${specifier}' is imported only by ${allowed.join(', ') || 'nobody'}`
  }
  if (path.startsWith('protocol/')) return `protocol/ imports no '${specifier}'`
  if (specifier.startsWith('node:')) return undefined
  return `'${specifier}' has no door: add one to test/import-rules.ts, or mend the name`
}
