// Selects the program that runs at a cluster, and installs or upgrades it there through install.sh
// [CONNECT-3].

import { architectures, cPrograms, machines } from '../../../../node/system/c-programs.ts'
import { localCompiler } from '../../../../node/system/compile-library.ts'
import { readProgram } from '../../../../node/system/program-file.ts'
import { shellWord } from '../../../../protocol/base/shell-word.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { compareVersions } from '../../../../protocol/rules/jobs/platform/version-order.ts'
import { failure, hasCode, messageOf } from '../../../base/failure.ts'
import { sshErrorStatus } from '../../../base/remote/ssh.ts'
import { glibcMin, runtimeDirectory } from './node-runtime.ts'
import type { Payload } from './payload.ts'
import type { Shell } from './remote-shell.ts'
import { marker } from './wire.ts'

/** The output of `describe` in install.sh. A condition that holds has an empty value. */
export type Facts = ReadonlyMap<string, string>

export interface Installer {
  readonly shell: Shell
  readonly facts: Facts
  readonly payload: Payload
  readonly note: (message: string) => void
  /** Whether to install even without the recorder. */
  readonly isForced?: boolean
  /** Reports whether this host can be set up. Resolves with the hosts that cannot, once all have reported. */
  readonly agree?: (isReady: boolean) => Promise<readonly string[]>
}

/** `own` is an installation that the user or the center maintains. */
type Program = 'own' | 'managed'

const script = readProgram('./install.sh', import.meta.url)
const base = '~/.local/share/gridnode'
export const npmAdvice =
  'warning: the copy in ~/.local/lib/node_modules/gridnode is no longer needed; delete that directory'
const platforms = new Map(
  machines.map((one) => [`Linux ${one}`, `linux-${architectures[one].node}`]),
)
const factsMax = 64
const sliceBytes = 256 * 1024
const progressMs = 5_000

export async function describeHost(shell: Shell): Promise<Facts> {
  await shell.write(`${Buffer.byteLength(script)}\n${script}`)
  return await readResponse(shell)
}

/** Runs a command of install.sh. @throws `install` */
export async function runStep(shell: Shell, command: string): Promise<void> {
  await shell.write(`${command}\n`)
  await readResponse(shell)
}

/** Returns once the program has taken over the session. */
export async function startProgram(
  shell: Shell,
  verb: 'start' | 'remove',
  program: Program,
): Promise<void> {
  await shell.write(`${verb} ${program}\n`)
  await shell.read(new RegExp(marker)).catch(async (error: unknown) => {
    const status = await shell.close(0)
    if (status === null || status === sshErrorStatus) throw error
    throw failure(
      'not_set_up',
      `'gridnode start --attached' exited with status ${status}; upgrade or uninstall gridnode there`,
    )
  })
}

async function readResponse(shell: Shell): Promise<Facts> {
  const facts = new Map<string, string>()
  for (let count = 0; count < factsMax; count++) {
    const [, key = '', value = ''] = await shell.read(/^gridnode-install\/1 (\w+) ([^\n]*)\n/m)
    if (key === 'ok') return facts
    if (key === 'failed') throw failure('install', value.trim())
    facts.set(key, value)
  }
  throw failure('install', 'received an invalid response')
}

/** Returns the newest program that the host has, unless it is damaged. */
export function existingProgram(facts: Facts): Program | undefined {
  const { own, managed } = versionsOf(facts)
  if (compareVersions(own, managed) > 0) return 'own'
  return facts.has('node') ? 'managed' : undefined
}

/** A version is empty if that program is absent. */
function versionsOf(facts: Facts): Record<Program, string> {
  return {
    own: /\d+\.\d+\.\d+\S*/.exec(facts.get('ownVersion') ?? '')?.[0] ?? '',
    managed: facts.get('current')?.split('+')[0] ?? '',
  }
}

/** @throws `install` if the host is left without a program */
export async function provideProgram(installer: Installer): Promise<Program> {
  const { shell, facts, payload, note } = installer
  const existing = existingProgram(facts)
  const version = versionsOf(facts)[existing ?? 'managed']
  const order = compareVersions(version, payload.version)
  if (order > 0) {
    const advice = `gridnode ${version} there is newer than ${payload.version}; upgrade this machine`
    if (existing === undefined) throw failure('install', `${advice} to repair it`)
    note(advice)
    return existing
  }
  // An older program that stays in the PATH would later open the upgraded site.
  if (existing === 'own' && facts.has('hasSite') && (order === 0 || !facts.has('isOwnLink'))) {
    if (order < 0)
      note(
        `warning: ${facts.get('own')} is version ${version}; upgrade it, or uninstall it to get ${payload.version} from this command`,
      )
    return existing
  }
  try {
    await install(installer)
  } catch (error) {
    if (hasCode(error, 'lost')) throw error
    const message = `cannot install gridnode ${payload.version}: ${explain(error)}`
    if (existing === undefined) throw failure('install', message)
    note(`warning: ${message}. Version ${version} stays in use`)
    return existing
  }
  const publish = facts.has('isOwnLink') ? ['publish replace'] : facts.has('own') ? [] : ['publish']
  if (facts.has('isOwnLink')) {
    note(`${facts.get('own')} now leads to this version; repeat any 'gridnode compat' there`)
    if (facts.has('npm')) note(npmAdvice)
  }
  for (const command of [...publish, 'retire']) {
    await runStep(shell, command).catch((error: unknown) => {
      if (!hasCode(error, 'install')) throw error
      note(`warning: ${messageOf(error)}. The program is ${base}/current/cli/gridnode`)
    })
  }
  return 'managed'
}

async function install(installer: Installer): Promise<void> {
  const { shell, facts, payload, note } = installer
  const platform = platformOf(facts)
  if ((facts.get('platform') ?? platform) !== platform)
    throw failure('platform', `${base} is in use for ${facts.get('platform')}`)
  note('checking the program')
  const id = `${payload.version}+${await payload.hash(platform)}`
  if (facts.get('current') === id && facts.has('node')) return
  await checkPrograms(installer, platform)
  note(`installing gridnode ${payload.version} in ${base}`)
  const archive = await payload.program(platform)
  const hasNode = facts.get('node') === payload.nodeVersion(platform)
  if (!hasNode) note('packing Node, which is sent only once')
  const node = hasNode ? undefined : await payload.node(platform)
  await runStep(shell, 'begin')
  await upload(installer, { name: 'the program', archive, directory: '.' })
  if (node) await upload(installer, { name: 'Node', archive: node, directory: runtimeDirectory })
  else await runStep(shell, `reuse ${runtimeDirectory}`)
  await runStep(shell, 'verify').catch((error: unknown) => {
    throw hasCode(error, 'install') ? failure('not_runnable', messageOf(error)) : error
  })
  await runStep(shell, `activate ${id}`)
  const isLinked = !facts.has('own') || facts.has('isOwnLink')
  const linked = facts.has('isInPath') ? '' : '~/.local/bin/'
  note(`installed; the command there is ${isLinked ? linked : `${base}/current/cli/`}gridnode`)
}

/** [CONNECT-6] @throws `no_recorder` before anything has changed at any host */
async function checkPrograms(installer: Installer, platform: string): Promise<void> {
  const { facts, payload, note, isForced, agree } = installer
  const lacksRecorder = (one: string) =>
    payload.missing(one).find(({ name }) => name === 'recorder')
  const here = lacksRecorder(platform)
  const there = here && (await compilerError(installer))
  const fault =
    here &&
    there !== undefined &&
    `jobs from your other clusters would not move there without the recorder. On this machine, ${here.detail}. ` +
      `The cluster cannot compile it either (${there}); a C compiler there (${localCompiler.packages}) would also do`
  if (!isForced) {
    // A host that keeps its present program holds back no other.
    const verdict = agree?.(!fault || existingProgram(facts) !== undefined)
    if (fault) throw failure('no_recorder', `${fault}. To install without it, pass --force`)
    const others = [...platforms.values()].some(lacksRecorder) ? await verdict : undefined
    if (others?.length)
      throw failure(
        'no_recorder',
        `nothing is changed, because the recorder is missing for ${others.join(', ')}`,
      )
  }
  if (fault) note(`warning: ${fault}`)
  const optional = payload.missing(platform).filter(({ name }) => name !== 'recorder')
  for (const { detail } of optional)
    note(`warning: commands and transfers there are slower: on this machine, ${detail}`)
}

/** Returns why the daemon could not compile the recorder at the host, or undefined. */
async function compilerError({ shell, payload }: Installer): Promise<string | undefined> {
  const sources = await payload.recorderSources()
  await shell.write(`compiles ${sources.length} ${cPrograms.recorder.flags.join(' ')}\n`)
  await shell.write(sources)
  try {
    await readResponse(shell)
    return undefined
  } catch (error) {
    if (hasCode(error, 'install')) return messageOf(error)
    throw error
  }
}

function platformOf(facts: Facts): string {
  const [system = '', libc = ''] = [facts.get('system'), facts.get('libc')]
  const platform = platforms.get(system)
  if (platform !== undefined && compareVersions(libc, `glibc ${glibcMin}`) >= 0) return platform
  throw failure(
    'platform',
    `the included Node needs Linux on x86_64 or aarch64 with glibc ${glibcMin} or later, and the ` +
      `host has ${system} with ${libc || 'another C library'}`,
  )
}

async function upload(
  { shell, note }: Installer,
  { name, archive, directory }: { name: string; archive: Buffer; directory: string },
): Promise<void> {
  let sent = 0
  const timer = setInterval(
    () => note(`sending ${name}: ${formatBytes(sent)} of ${formatBytes(archive.length)}`),
    progressMs,
  )
  try {
    await shell.write(`receive ${archive.length} ${directory}\n`)
    for (; sent < archive.length; sent += sliceBytes)
      await shell.write(archive.subarray(sent, sent + sliceBytes))
  } finally {
    clearInterval(timer)
  }
  await readResponse(shell)
}

function explain(error: unknown): string {
  if (hasCode(error, 'no_recorder')) return messageOf(error)
  if (hasCode(error, 'platform')) {
    return `${messageOf(error)}. Name another login node, or install gridnode there with npm and Node.js 26 (or from the archive for that system), so that a login finds it`
  }
  if (hasCode(error, 'not_runnable'))
    return `it does not start there. ${base} must permit programs, or be a link to a directory that does.\n${messageOf(error)}`
  if (!hasCode(error, 'install')) return `on this machine: ${messageOf(error)}`
  // tar repeats its error for every file.
  const [cause] = messageOf(error).split(' tar: ')
  return `${cause}. It needs tar, gzip and up to 200 MiB: free some of your quota there, or make ${base} a link to a directory with space`
}

export function environmentWarnings(facts: Facts): string[] {
  const [shell, other] = [facts.get('noLogin'), facts.get('otherSite')]
  return [
    shell &&
      `'${shell} -l' ran no command, so the daemon lacks your login environment; make your startup files skip prompts when there is no terminal`,
    other &&
      `a login there selects the site in ${other}; for your own site, set GRIDNODE_DIR to ${shellWord(facts.get('directory') ?? '')}`,
  ].flatMap((one) => (one ? [`warning: ${one}`] : []))
}
