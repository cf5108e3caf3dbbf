// Enforces the architecture's import rules. Type imports count, because they are dependencies too.
// Each external module may be imported only by the files listed here, so a new package or directory
// must be added explicitly.

import { posix } from 'node:path'
import { importsOf, type Import } from './source-text.ts'

/**
 * The import order within a directory: each entry imports only entries to its right, and entries
 * joined by `|` do not import each other. Directories that are not listed have no order.
 */
export const orders: Readonly<Record<string, string>> = {
  protocol: 'agent → api → handling → machine | scripts | accounting → rules → base',
  'protocol/rules': 'audit → market → jobs → ledger',
  'protocol/machine':
    'step → timers → restart | refresh → clock-steps | federation → operator → home | host → ledger → links → ' +
    'model',
  'protocol/scripts':
    'explain-rows | interpreter | site-defaults | site-templates | dependencies → ' +
    'job-document → script-facts → node-selection | node-facts | container-calls → script-modules → ' +
    'script-warnings | directives → ' +
    'encoding-check | job-environment | slurm | pbs | lsf | grid-engine → ' +
    'option-layers | job-times | work-directory | data-names → options | shell',
  node:
    'start | service-manager | check-config | remove-site → ' +
    'open-frontends → open-core → start-driver → open-storage | open-network → ' +
    'overflow | self | open-driver | perform → console → remote-api → api → notify | monitoring → users → ' +
    'views | serving → home | host | site → migrations → attachments | config | ledger | time → ' +
    'loop → data | packing → http | net | scheduler | staging → web → store → system',
  // A task's stages, from the last to the first, and then what they share.
  'node/host':
    'collect → watch → launch → stage | supply → probe → capacity → tranche-work → data → system → lookups → ' +
    'accounts → environment | files | in-place | platform | sessions → children | facts | rentals → foreign-scripts',
  'node/scheduler':
    'measured-driver → native → slurm | grid-engine | pbs | lsf | htcondor | kubernetes → ' +
    'batch | embedded | federation → no-scheduler | processes → ' +
    'tranche-store | largest | routes | gate | rank → system-entry → driver → capacity | isolation | job-account',
  cli:
    'build | main → command-table → ' +
    'completion | man → command-syntax → help → ' +
    'demo.ts | help-pages | help-layout → topics | commands → command-hints | tes → ' +
    'migrations → agent | compat | demo → batch → results → accounting | ' +
    'submit → jobs | verify → base',
  'cli/compat': 'command-set | coexist | server → slurm | pbs | lsf | grid-engine | drmaa → batch',
}

/**
 * Maps a package or built-in module (or a prefix that ends in `/`) to the paths that may import it.
 */
const modules: readonly (readonly [module: string, mayImport: readonly string[]])[] = [
  ['@noble/', ['protocol/base/crypto.ts', 'node/console/page/shared/node-crypto.ts', 'test/']],
  ['sodium-native', ['cli/verify/signature-check.ts', 'test/']],
  ['@marcbachmann/cel-js', ['protocol/rules/jobs/requirements.ts']],
  [
    'node:crypto',
    [
      'protocol/base/crypto.ts',
      'node/system/entropy.ts',
      'node/system/sha256.ts',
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
      'node/data/logins/login-sources.ts',
      'node/home/software/packers.ts',
      'cli/demo/',
      'node/overflow/service/opt-in.ts',
      'node/overflow/service/start-agent.ts',
      'node/overflow/setup/supervise.ts',
      'cli/results/check/misses/missing-locale.ts',
      'cli/results/check/variables/tar-start.ts',
      'cli/results/start-agent.ts',
      'cli/submit/share/pack-layer.ts',
      'node/system/compile-library.ts',
      'cli/build/run-tool.ts',
      'cli/commands/daemon/start.ts',
      'cli/commands/daemon/systemd-unit.ts',
      'cli/submit/data/local-image.ts',
      'cli/base/real-command.ts',
      'cli/base/sign-ssh.ts',
      'cli/base/remote/ssh.ts',
      'cli/commands/remote/connect/payload.ts',
      'cli/commands/remote/connect/remote-shell.ts',
      'cli/base/bridge.ts',
      'cli/base/open-browser.ts',
      'cli/jobs/reverse/reverse-forward.ts',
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
  ['level', ['node/store/database.ts', 'test/']],
  ['ws', ['node/web/websocket.ts', 'node/http/upgrade.ts', 'test/']],
  ['@seriousme/', ['test/']],
  ['openid-client', ['node/console/sign-on/']],
  ['oidc-provider', ['test/']],
  ['aws4', ['node/data/s3.ts', 'test/']],
  ['ignore', ['cli/submit/share/ignore-file.ts']],
  ['smol-toml', ['node/config/', 'node/migrations/']],
  ['toml-eslint-parser', ['node/config/', 'node/migrations/']],
  ['valibot', ['protocol/', 'node/', 'cli/', 'test/']],
  ['@valibot/', ['protocol/', 'node/', 'test/']],
  ['undici', ['node/', 'test/']],
  ['ipaddr.js', ['protocol/', 'node/']],
  ['range-parser', ['node/http/']],
  ['p-retry', ['node/', 'cli/']],
  ['papaparse', ['protocol/', 'node/', 'cli/']],
  ['nodemailer', ['node/notify/']],
  ['nodemailer/', ['node/notify/']],
  ['@prometheus-io/', ['node/monitoring/']],
  ['@peculiar/', ['node/http/']],
  ['reflect-metadata', ['node/http/']],
  ['uplot', ['node/console/page/']],
  ['preact', ['node/console/page/']],
  ['playwright-core', ['test/browser/']],
  ['axe-core', ['test/browser/']],
  ['uvu', ['test/harness.ts']],
  ['fast-check', ['test/property.ts']],
  [
    'esbuild',
    [
      'cli/build/bundle.ts',
      'node/console/page-build.ts',
      'test/sim/mutants/bundle.ts',
      'test/released/install.ts',
      'test/cli/results/merge-case.ts',
    ],
  ],
  ['node:test', []],
  ['node:assert', []],
]

/** Files that the command line may load only on demand. */
const lazyForCli = [
  'node/ledger/spilled-records.ts',
  'node/start.ts',
  'node/service-manager.ts',
  'node/site/enroll.ts',
  'node/site/enrollment/directory-owner.ts',
  'node/site/enrollment/existing-site.ts',
  'node/check-config.ts',
  'node/site/repair.ts',
  'node/site/lock.ts',
  'node/site/absent-daemon.ts',
  'node/site/personal/create-site.ts',
  'node/site/personal/adjust-config.ts',
  'node/remove-site.ts',
  'node/host/probe/personal-system.ts',
  'node/site/local-daemons.ts',
  'node/site/failover/local-role.ts',
  'node/site/failover/status-files.ts',
  'node/config/reference.ts',
  'node/console/offline.ts',
  'node/site/restore.ts',
  'node/site/damage/rebuild.ts',
  'node/console/page-build.ts',
  'node/scheduler/native/observe.ts',
  'node/scheduler/native/htcondor-submit.ts',
  'node/data/client.ts',
  'node/data/s3.ts',
  'node/data/logins/s3-settings.ts',
  'node/host/foreign-scripts/variables.ts',
  'node/host/environment/script-setup.ts',
  'node/data/proxy.ts',
  'node/data/registry.ts',
]

/** These files use the daemon's data clients. Other files load them only with import(). */
const dataResolvers = ['resolve-data', 'resolver', 'remote-inputs', 's3-inputs', 'local-image']
  .map((name) => `cli/submit/data/${name}.ts`)
  .concat('cli/tes/upload-outputs.ts')

/** Returns the import violations of one file, each with its line number. */
export function importViolations(path: string, source: string): string[] {
  return importsOf(source, path).flatMap((one) => {
    const problem = one.specifier.startsWith('.')
      ? relativeProblem(path, one)
      : moduleProblem(path, one.specifier)
    return problem === undefined ? [] : [`${path}:${one.line}: ${problem}`]
  })
}

/** The paths that each top-level directory may import. */
const sides: Readonly<Record<string, readonly string[]>> = {
  protocol: ['protocol/'],
  node: ['protocol/', 'node/'],
  cli: [
    'protocol/',
    'cli/',
    'node/web/',
    'node/packing/',
    'node/overflow/',
    'node/system/parallel.ts',
    'node/system/version.ts',
    'node/system/bounded-map.ts',
    'node/system/access.ts',
    'node/system/checked-json.ts',
    'node/system/write-all.ts',
    'node/system/local-zone.ts',
    'node/system/real-program.ts',
    'node/system/program-file.ts',
    'node/system/decoding.ts',
    'node/system/addon.ts',
    'node/system/file-times.ts',
    'node/staging/buffer-pool.ts',
    'node/system/files.ts',
    'node/system/clock.ts',
    'node/system/waiting.ts',
    'node/system/transfer-meter.ts',
    'node/system/bounded-read.ts',
    'node/system/compile-library.ts',
    'node/system/c-programs.ts',
    'node/scheduler/processes/exec.ts',
    'node/system/entropy.ts',
    'node/system/failure.ts',
    'node/system/machine-identity.ts',
    'node/scheduler/processes/process-table.ts',
  ],
}

function relativeProblem(path: string, one: Import): string | undefined {
  if (!/\.tsx?$/.test(one.specifier)) return `'${one.specifier}' must end in .ts or .tsx`
  const target = posix.join(posix.dirname(path), one.specifier)
  if (path.startsWith('test/')) return undefined
  if (target.startsWith('test/')) return `nothing outside test/ imports ${target}`
  const [folder = ''] = path.split('/')
  const seen = sides[folder]
  if (seen === undefined) return `${folder} is not a directory of the architecture`
  // A deployed file that the daemon may not write is converted when it is read.
  if (path.startsWith('node/config/') && target === 'node/migrations/config-keys.ts')
    return undefined
  if (dataResolvers.includes(path) && /^node\/(data\/|system\/clock)/.test(target)) return undefined
  if (folder === 'cli' && lazyForCli.includes(target)) {
    return one.dynamic ? undefined : `${target} is loaded with import(), where it is needed`
  }
  return under(target, seen, `${folder}/`) ?? orderProblem(path, target)
}

function under(target: string, allowed: readonly string[], who: string): string | undefined {
  if (allowed.some((prefix) => target.startsWith(prefix))) return undefined
  return `${who} imports only ${allowed.join(', ')}; not ${target}`
}

/** The order of the deepest directory that contains both files applies. */
function orderProblem(path: string, target: string): string | undefined {
  const [mine, other] = [path.split('/'), target.split('/')]
  const depth = mine.findIndex((part, index) => part !== other[index])
  const folder = mine.slice(0, depth).join('/')
  const order = orders[folder]
  if (order === undefined) return undefined
  const positions = [mine, other].map((parts) => positionIn(order, parts[depth] ?? ''))
  const unknown = [mine, other][positions.indexOf(-1)]?.[depth]
  if (unknown !== undefined) {
    return `${unknown} is missing from the import order of ${folder}/ (test/import-rules.ts)`
  }
  if (positions[0]! < positions[1]!) return undefined
  return `${mine[depth]} may not import ${other[depth]}: the order in ${folder}/ is ${order}`
}

/** A file is listed with its extension only if a directory has the same name. */
function positionIn(order: string, name: string): number {
  const steps = order.split(' → ').map((step) => step.split(' | '))
  const exact = steps.findIndex((names) => names.includes(name))
  return exact >= 0
    ? exact
    : steps.findIndex((names) => names.includes(name.replace(/\.tsx?$/, '')))
}

function moduleProblem(path: string, specifier: string): string | undefined {
  const allowedModule = modules.find(
    ([name]) => specifier === name || specifier.startsWith(name.endsWith('/') ? name : `${name}/`),
  )
  if (allowedModule) {
    const allowed = allowedModule[1]
    if (allowed.some((prefix) => path.startsWith(prefix))) return undefined
    return `'${specifier}' is imported only by ${allowed.join(', ') || 'nobody'}`
  }
  if (path.startsWith('protocol/')) return `protocol/ may not import '${specifier}'`
  if (specifier.startsWith('node:')) return undefined
  return `'${specifier}' is not an allowed module: fix the name, or add it to test/import-rules.ts`
}
