// `gridnode tes`: serves the GA4GH Task Execution Service API from the user's own process.

import { setMaxListeners } from 'node:events'
import { existsSync, mkdirSync, readFileSync, realpathSync } from 'node:fs'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { plural } from '../../../protocol/base/units.ts'
import { optionSpellings } from '../../../protocol/scripts/options/option-table.ts'
import { underHeading, type Command, type Context } from '../../base/command.ts'
import { exitCodes, failure, messageOf, usageFailure } from '../../base/failure.ts'
import { lock } from '../../base/lock-file.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import { outliveOutput } from '../../base/terminal.ts'
import { freshNonce } from '../../base/user-key.ts'
import { checkExpressions } from '../../submit/job-script.ts'
import { statusOf } from '../../submit/local-paths.ts'
import { jobOptionTable } from '../../submit/option-help.ts'
import { openServer } from '../../tes/server.ts'
import { parameterNames, readOptions } from '../../tes/task-options.ts'
import { runTasks } from '../../tes/task-runner.ts'
import { openTaskStore, replaceFile, tasksMax, type Settings } from '../../tes/task-store.ts'
import { programVersion } from '../health.ts'

const ownOptions = {
  port: {
    kind: 'value',
    value: 'PORT',
    help: 'port on 127.0.0.1; 0 selects a free one (default: that of the last run)',
  },
  state: {
    kind: 'value',
    value: 'DIR',
    help: 'directory for the tasks and the token (default: one per site and machine in ~/.local/state/gridnode/tes)',
  },
} as const

export const tes: Command = {
  usage: ['[options] [DIRECTORY...]'],
  about:
    'Serves the GA4GH Task Execution Service (TES) 1.1 API for workflow managers such as ' +
    'Cromwell and Nextflow, until you press Ctrl-C. Each task becomes one of your jobs. Tasks ' +
    'can read and write local files only below the DIRECTORY arguments (default: the current ' +
    'directory).',
  options: {
    ...underHeading('Server', ownOptions),
    ...underHeading(
      'Defaults for tasks',
      Object.fromEntries(parameterNames.map((name) => [name, jobOptionTable[name]!])),
    ),
  },
  examples: [
    ['gridnode tes', 'serve a workflow whose files are in the current directory'],
    [
      'gridnode tes --port 8000 --walltime 12h . /proj/reference',
      'also allow reference data, and longer tasks',
    ],
  ],
  notes: [
    'Access: the API is at /ga4gh/tes/v1 and at /v1, for your account only. Clients send the ' +
      "content of the file 'token' in the state directory as a bearer token, or as the password " +
      'of any user name. To replace the token, delete the file and restart.',
    'Restarts: jobs keep running while the command is stopped. The next run has the same port, ' +
      `token and tasks, and delivers their outputs. It accepts ${tasksMax} unfinished tasks, and ` +
      'keeps as many finished ones.',
    'Executors: they run in order, and must all have the same image: a registry reference, the ' +
      'absolute path of an image file, or data:NAME/PATH. The image needs /bin/sh and the basic ' +
      'POSIX utilities. Its ENTRYPOINT, USER and WORKDIR are ignored; without workdir, a command ' +
      'starts in an empty directory. The log of an executor has the last 8 KiB of each stream. ' +
      'The streams are files, so a redirection to /dev/stdout needs >> to keep earlier output.',
    "Paths: the image's own files are read-only. Inputs, outputs and volumes can be in any " +
      'directory except / itself, /gridnode, and system directories such as /usr and /etc. The ' +
      "directory of an output exists at the start, unless it is below another output's. Sites " +
      'with Kubernetes run only tasks whose paths are all in /tmp.',
    'Inputs and outputs: a url is an absolute path, or a file, s3, https or http URL. Credentials ' +
      "are those of 'gridnode submit'. Hosts fetch remote inputs themselves, and such inputs are " +
      'read-only. Outputs are stored before a task ends, also after EXECUTOR_ERROR. Remote outputs ' +
      'pass through the first DIRECTORY. Symbolic links in outputs, and those that leave an input ' +
      'for a DIRECTORY, are replaced by their targets. A missing ' +
      'output is reported in system_logs, and is not an error. Wildcards are those of POSIX, ' +
      '{a,b}, and ** for up to 16 levels. A request, with all content, is limited to 16 MiB.',
    'Resources: cpu_cores, ram_gb (as GiB), preemptible and zones override --cores, --memory, ' +
      '--interruptible and --sites. disk_gb and streamable have no effect. backend_parameters ' +
      'can set any of the defaults above, as in {"walltime": "2h", "gpus": "1"}. Other keys ' +
      'cause a warning or, with backend_parameters_strict, an error.',
    'States: a preempted task is QUEUED again, and its log describes the last attempt. A task ' +
      'keeps its state until a cancellation has taken effect. At its memory or time limit, it ' +
      'ends with EXECUTOR_ERROR and exit code 137 or 143. The metadata of its log has the job id ' +
      "for 'gridnode why' and 'gridnode logs'.",
  ].join('\n\n'),
  run: runTes,
}

async function runTes(context: Context): Promise<number> {
  outliveOutput()
  const { args, terminal } = context
  const settings = await settingsOf(context)
  const port = args.value('port')
  if (port !== undefined && !(/^\d{1,5}$/.test(port) && Number(port) <= 65_535)) {
    throw usageFailure(`--port: expected 0 to 65535, got '${port}'`)
  }
  const { site } = await context.client().call('GET /v1/info')
  // Login nodes share home directories, but neither ports nor the process ids of a lock.
  const usual = join(stateDirectory(terminal, 'tes'), `${encodeURIComponent(site)}@${hostname()}`)
  const state = resolve(terminal.cwd, args.value('state') ?? usual)
  mkdirSync(state, { recursive: true, mode: 0o700 })
  const unlock = await lock(join(state, 'lock'), terminal, 0)
  if (!unlock) {
    throw failure(
      'conflict',
      `another 'gridnode tes' holds ${join(state, 'lock')}; stop it, or use --state`,
    )
  }
  const stop = new AbortController()
  setMaxListeners(0, stop.signal)
  const undo = terminal.onStop(() => stop.abort())
  try {
    await serve(context, { settings, site, state }, stop.signal)
  } finally {
    undo()
    unlock()
  }
  return exitCodes.done
}

async function settingsOf({ args, terminal }: Context): Promise<Settings> {
  const defaults = args.given.filter(({ name }) => optionSpellings.has(name))
  await checkExpressions(readOptions(defaults, '--'))
  const words = [...args.words, ...(args.rest ?? [])]
  const directories = (words.length > 0 ? words : ['.']).map((word) => {
    const path = resolve(terminal.cwd, word)
    if (!statusOf(path)?.isDirectory()) throw usageFailure(`${word} is not a directory`)
    return realpathSync(path)
  })
  return { directories, defaults }
}

async function serve(
  context: Context,
  {
    settings,
    site,
    state,
  }: { readonly settings: Settings; readonly site: string; readonly state: string },
  signal: AbortSignal,
): Promise<void> {
  const { args, terminal, json } = context
  const [tokenFile, portFile] = [join(state, 'token'), join(state, 'port')]
  const token = storedText(tokenFile) || freshNonce() + freshNonce()
  replaceFile(tokenFile, token)
  const store = await openTaskStore(join(state, 'tasks'), terminal)
  const service = { terminal, store, settings, token, site, version: programVersion() }
  const port = Number(args.value('port') ?? storedText(portFile))
  using server = await openServer(service, port).catch((error: unknown) => {
    throw failure(
      'no_port',
      `cannot use port ${port} (${messageOf(error)}); choose one with --port`,
    )
  })
  replaceFile(portFile, String(server.port))
  const url = `http://127.0.0.1:${server.port}`
  const { directories } = settings
  await terminal.out.write(
    json
      ? `${JSON.stringify({ url, tokenFile, directories })}\n`
      : `endpoint:     ${url}\ntoken file:   ${tokenFile}\n` +
          `directories:  ${directories.join(', ')}\nPress Ctrl-C to stop.\n`,
  )
  await runTasks(context, store, signal)
  if (store.unfinished.size === 0) return
  await terminal.err.write(
    `note: ${plural(store.unfinished.size, 'task')} unfinished; run the command again to receive the outputs\n`,
  )
}

function storedText(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8').trim() : ''
}
