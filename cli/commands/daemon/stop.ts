// `gridnode stop`: shuts down the daemons of a data directory on this machine. It sends a signal
// instead of a request, because a standby and a daemon that is still starting have no socket.

import { lstatSync } from 'node:fs'
import { join } from 'node:path'
import { formatDuration, parseDurationSeconds } from '../../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { packagedDirectory } from '../../base/site-selection.ts'
import { systemdUnitOf } from './systemd-unit.ts'

export const stop: Command = {
  usage: ['[options]'],
  about:
    'Shuts down the daemon on this machine gracefully, and waits until it has exited. Running ' +
    'jobs continue and are recovered at the next start. Only root and the account that runs the ' +
    "daemon can stop it. To stop a job, use 'gridnode cancel'.",
  options: {
    timeout: { kind: 'value', value: 'TIME', help: 'maximum time to wait (default: 2m)' },
  },
  examples: [
    ['gridnode stop && gridnode start --wait 2>> daemon.log', 'restart the daemon'],
    [
      'gridnode admin drain --until now+4hours && gridnode stop',
      'announce a downtime, so that other sites wait for their running tasks',
    ],
  ],
  notes: [
    'Unless the downtime is announced, other sites place their tasks elsewhere when their ' +
      'lease ends, by default after 10 minutes.',
    'With failover, only the leader or standby on this machine stops, and a standby on another ' +
      'machine takes over. To stop the entire site, stop the standby first.',
    'If a systemd unit would restart the daemon or kill its jobs, the command stops nothing and ' +
      'prints the systemctl command to use instead.',
    'Exit codes: 0 the daemon has stopped or was not running, 1 it could not be stopped, or ' +
      'runs on another machine.',
  ].join('\n\n'),
  run: runStop,
}

const pollIntervalMs = 50
const jobHint = "To stop a job, use 'gridnode cancel JOB'."

async function runStop(context: Context): Promise<number> {
  const { args, directory } = context
  const [word] = [...args.words, ...(args.rest ?? [])]
  if (word !== undefined) {
    throw usageFailure(`unexpected argument '${word}': this command stops the daemon. ${jobHint}`)
  }
  const timeout = args.value('timeout') ?? '2m'
  const timeoutSeconds = parseDurationSeconds(timeout)
  if (!timeoutSeconds)
    throw usageFailure(`--timeout: expected a duration such as 30s or 5m, got '${timeout}'`)
  try {
    if (!lstatSync(join(directory, 'gridnode.toml'), { throwIfNoEntry: false })) {
      throw failure('not_found', `no site found in ${directory}. Select one with --dir DIR.`)
    }
    return await stopDaemons(context, timeoutSeconds)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EACCES' && code !== 'EPERM') throw error
    throw failure(
      'forbidden',
      `only root and the account that runs the daemon can stop it. ${jobHint}`,
    )
  }
}

async function stopDaemons(context: Context, timeoutSeconds: number): Promise<number> {
  const { directory, terminal } = context
  const { siteProcesses } = await import('../../../node/site/local-daemons.ts')
  const { daemons, lockPid, otherMachine } = siteProcesses(directory, packagedDirectory())
  if (daemons.length === 0) return reportNoDaemon(context, lockPid, otherMachine)
  const units = await Promise.all(daemons.map(({ pid }) => systemdUnitOf(pid, terminal)))
  const managing = units.find((unit) => unit?.allowsExit === false)
  if (managing) {
    throw failure(
      'managed',
      `${managing.name} would restart the daemon or kill its other processes; to stop it, run ` +
        `'${managing.command('stop')}'`,
    )
  }
  const deadlineEpochMs = terminal.nowEpochMs() + timeoutSeconds * 1_000
  for (const daemon of daemons) {
    if (daemon.isRunning()) terminate(daemon.pid)
    while (daemon.isRunning()) {
      if (terminal.nowEpochMs() > deadlineEpochMs) {
        throw failure(
          'timeout',
          `the daemon has not exited after ${formatDuration(timeoutSeconds)}; see its log. Run ` +
            `this command again to keep waiting, or use 'kill -KILL ${daemon.pid}'.`,
        )
      }
      await terminal.sleep(pollIntervalMs)
    }
  }
  const stopped = daemons.map(({ pid, role }) => ({ pid, role }))
  const lines = [
    ...stopped.map(({ pid, role }) => `stopped the ${outcomes[role].noun}, process ${pid}`),
    outcomes[stopped.at(-1)!.role].effect,
    `To start it again: ${units.at(-1)?.command('start') ?? context.suggest('start', '--wait')}`,
  ]
  return printResult(context, { stopped }, () => `${lines.join('\n')}\n`)
}

const outcomes = {
  single: {
    noun: 'daemon',
    effect:
      'Running jobs continue and are recovered at the next start. After a long\n' +
      "downtime, tasks may have to run again; see 'gridnode help stop'.",
  },
  leader: {
    noun: 'leader',
    effect: 'Running jobs continue. If another standby is running, it takes over the site.',
  },
  standby: { noun: 'standby', effect: 'The leader and the running jobs are not affected.' },
}

function terminate(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

function reportNoDaemon(
  context: Context,
  lockPid: number | undefined,
  otherMachine: string | undefined,
): Promise<number> {
  if (otherMachine !== undefined) {
    throw failure(
      'local_only',
      `the daemon runs on ${otherMachine} or in a container there; run this command where it runs`,
    )
  }
  if (lockPid !== undefined) {
    throw failure(
      'locked',
      `process ${lockPid} holds the lock of ${context.directory}, but is not a daemon of that ` +
        'directory; nothing was stopped',
    )
  }
  return printResult(context, { stopped: [] }, () => 'the daemon is not running\n')
}
