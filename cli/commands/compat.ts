// `gridnode compat`: creates a directory of wrappers that emulate another scheduler's commands and
// submit to the daemon. With --as, it runs one of these commands.

import { chmodSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { machine } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { wrapperMark } from '../../node/system/real-program.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import {
  CommandFailure,
  exitCodes,
  failure,
  requireDirectory,
  usageFailure,
} from '../base/failure.ts'
import { inLocalTime } from '../base/output.ts'
import { uniqueSuffix } from '../base/shared-files.ts'
import { aboutText, type Flavor } from '../compat/batch/version-help.ts'
import { dispatch } from '../compat/coexist/dispatch.ts'
import { wrapperText } from '../compat/coexist/wrapper.ts'
import { commandSets, ownSet, type Run } from '../compat/command-set.ts'
import { compatNotes, compatSummary } from '../compat/notes.ts'

export const program = fileURLToPath(new URL('../gridnode', import.meta.url))
const flavorNames = Object.keys(commandSets) as readonly Flavor[]
/** Schedulers whose command names do not conflict and can share a directory. */
const all: readonly Flavor[] = ['slurm', 'posix', 'lsf']

const internalSet: typeof ownSet = {
  ...ownSet,
  bring: async () => (await import('../agent/run-agent.ts')).runAgent,
  resume: async () => (await import('../results/start-agent.ts')).resumeAgents,
  forward: async () => (await import('../agent/run-agent.ts')).runForwardingAgent,
}

export const loadServer = () => import('../compat/server/server.ts')

export const compat: Command = {
  usage: ['[--flavor NAME] DIR'],
  about:
    'Creates DIR with replacements for the commands of another scheduler (sbatch, qsub, bsub ' +
    'and related commands). With DIR first in PATH, scripts and workflow managers that call ' +
    'these commands run their jobs on the federation. A job that does not run in place takes the ' +
    'submission directory along, and changes to it are copied back when the job finishes.',
  options: {
    flavour: {
      kind: 'value',
      short: 'f',
      value: 'NAME',
      shownAs: 'flavor',
      help: 'slurm, pbs (or posix), torque, grid_engine, lsf, or all: slurm, pbs, lsf (default slurm)',
    },
    drmaa: {
      kind: 'flag',
      help: 'also build libdrmaa.so for DRMAA clients; requires a C compiler',
    },
    as: {
      kind: 'value',
      isAdvanced: true,
      value: 'COMMAND',
      help: 'run one command: FLAVOR/NAME -- ARG...',
    },
  },
  examples: [
    [
      'gridnode compat ~/grid-bin && export PATH=~/grid-bin:$PATH',
      'install the Slurm commands first in PATH',
    ],
    [
      'gridnode compat --flavor grid_engine ~/ge-bin',
      'install the Grid Engine commands qsub, qstat, qdel and qacct',
    ],
    [
      'gridnode compat --drmaa ~/grid-bin && export DRMAA_LIBRARY_PATH=~/grid-bin/libdrmaa.so',
      'submit through DRMAA; native specifications are sbatch options',
    ],
    ['snakemake --cluster "sbatch --parsable" --jobs 50', 'run a workflow on the federation'],
  ],
  notes: compatSummary,
  advanced: { notes: compatNotes },
  run: runCompat,
}

async function runCompat(context: Context): Promise<number> {
  const { args } = context
  const as = args.value('as')
  if (as === undefined || as.startsWith('own/')) requireDirectory(context.terminal)
  if (as !== undefined) return runAs(context, as, args.rest ?? [])
  const [named, ...others] = args.words
  if (named === undefined || others.length > 0) {
    throw usageFailure("expected one directory, such as 'gridnode compat ~/grid-bin'")
  }
  const flavorName = (args.value('flavour') ?? 'slurm').replace(/^pbs$/, 'posix')
  const flavors = flavorName === 'all' ? all : flavorNames.filter((one) => one === flavorName)
  if (flavors.length === 0) {
    throw usageFailure(`--flavor: expected ${flavorNames.join(', ')} or all, got '${flavorName}'`)
  }
  const directory = resolve(context.terminal.cwd, named)
  const drmaa = args.flag('drmaa') ? await import('../compat/drmaa/library.ts') : undefined
  drmaa?.checkLibrary(directory)
  const names = await writeWrappers(context, directory, flavors)
  if (drmaa) {
    const { buildLibrary, helperName, libraryName } = drmaa
    buildLibrary(directory)
    write(
      join(directory, helperName),
      wrapperText({ program, site: context.directory, flavor: 'own', name: `drmaa-${flavors[0]}` }),
    )
    names.push(libraryName, helperName)
  }
  return printResult(
    context,
    { directory, commands: names },
    () => `${names.join(' ')}\nTo use them: export PATH=${shellWord(directory)}:$PATH\n`,
  )
}

/** Returns the names of the commands. */
export async function writeWrappers(
  context: Context,
  directory: string,
  flavors: readonly Flavor[],
): Promise<string[]> {
  mkdirSync(directory, { recursive: true })
  const wrappers = flavors.flatMap((flavor) =>
    Object.keys(commandSets[flavor]).map((name) => ({ flavor, name })),
  )
  for (const { name } of wrappers) requireOurs(join(directory, name))
  const prefix = await clientPrefix(context)
  const { servedNames } = await import('../compat/server/served-commands.ts')
  for (const one of wrappers) {
    const client = servedNames.includes(one.name) ? prefix : undefined
    write(
      join(directory, one.name),
      wrapperText({ program, site: context.directory, client, ...one }),
    )
  }
  return wrappers.map(({ name }) => name)
}

/** Returns the client's path without the machine type, because several types may share the wrappers. */
async function clientPrefix({ terminal }: Context): Promise<string | undefined> {
  if (process.platform !== 'linux' || terminal.env['GRIDNODE_CONTRACT']) return undefined
  const { installationRoot, installedPath, isCheckout, programFile } =
    await import('../../node/system/c-programs.ts')
  const file = programFile('client')
  if (file.ok) return file.value.slice(0, -machine().length)
  await terminal.err.write(
    `gridnode: warning: the batch commands are slower: ${file.refusal.detail}\n`,
  )
  // An upgrade may add the file.
  return isCheckout() ? undefined : join(installationRoot, installedPath('client', ''))
}

/**
 * Throws if gridnode did not create the file, so that a real scheduler's command is never replaced.
 */
function requireOurs(path: string): void {
  if (!existsSync(path) || readFileSync(path, 'utf8').includes(wrapperMark)) return
  throw failure(
    'exists',
    `${path} already exists and was not created by gridnode; choose another directory`,
  )
}

function write(path: string, text: string): void {
  const part = `${path}.${uniqueSuffix()}`
  writeFileSync(part, text)
  chmodSync(part, 0o755)
  renameSync(part, path)
}

async function runAs(context: Context, as: string, args: readonly string[]): Promise<number> {
  const [flavor = '', name = ''] = as.split('/')
  const set =
    flavor === 'own'
      ? internalSet
      : Object.hasOwn(commandSets, flavor)
        ? commandSets[flavor as Flavor]
        : {}
  const load = Object.hasOwn(set, name) ? set[name] : undefined
  if (!load)
    throw usageFailure(
      `--as: unknown command '${as}'; run 'gridnode compat DIR' again to update the wrappers`,
    )
  const about = flavor === 'own' ? undefined : aboutText(flavor as Flavor, name, args)
  const own: Run = async (ownContext, ownArgs) => {
    if (about === undefined) return (await load())(ownContext, ownArgs)
    await context.terminal.out.write(about)
    return exitCodes.done
  }
  try {
    if (flavor === 'own') return await own(context, args)
    return await dispatch(
      { context, flavor: flavor as Flavor, name, args, own },
      about !== undefined,
    )
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error
    // Callers expect error messages to start with the command name.
    const isNamed = error.code === 'not_found' || error.message.startsWith(name)
    const message = inLocalTime(error.message, context.terminal.nowEpochMs())
    await context.terminal.err.write(`${isNamed ? '' : `${name}: error: `}${message}\n`)
    return error.exitCode
  }
}
