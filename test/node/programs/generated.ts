// Generates each kind of shell program that runs around a task, with most options in use.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  aprunProgram,
  jsrunProgram,
  srunProgram,
} from '../../../node/host/foreign-scripts/launcher.ts'
import { dialectPreface } from '../../../node/host/foreign-scripts/variables.ts'
import { recorderScript } from '../../../node/host/lookups/recorder.ts'
import { portCommand } from '../../../node/host/sessions/port-program.ts'
import { entryProgram } from '../../../node/host/system/entry-program.ts'
import { execArguments } from '../../../node/scheduler/batch/exec-channel.ts'
import { batchScript } from '../../../node/scheduler/batch/job-script.ts'
import { packedScript } from '../../../node/scheduler/batch/packing/script.ts'
import { viewArguments } from '../../../node/scheduler/batch/view.ts'
import type { Submission } from '../../../node/scheduler/driver.ts'
import { podScript } from '../../../node/scheduler/kubernetes/pod-script.ts'
import { firstTask, supervisorProgram } from '../../../node/scheduler/processes/supervisor.ts'
import { slurmScript } from '../../../node/scheduler/slurm/commands.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'

const task = { tag: '00000000000000ab', taskIndex: 0, directory: '/x/0' }
const submission: Submission = {
  tag: task.tag,
  jobName: 'j',
  command: ['true'],
  environment: {},
  inputTree: { files: '/x/tree' },
  tasks: [task, { taskIndex: 7, directory: '/x/7' }],
  resources: { coresPerTask: 2, memoryBytesPerTask: 2 ** 30, walltimeSeconds: 60, gpusPerTask: 1 },
}
const options = { graceSeconds: 5, hintPath: '/x/hint', worklifeSeconds: 60 }

/**
 * Returns the programs by file name. The extension is the shell.
 *
 * @param scratch an empty directory
 */
export function generatedPrograms(scratch: string): Record<string, string> {
  const [, , callerSide, , , taskSide] = execArguments('/x/0', undefined)
  const inPod = portCommand(80, 'pod')
  return {
    ...jobScripts(),
    ...prefacePrograms(scratch),
    'srun.sh': srunProgram,
    'jsrun.sh': jsrunProgram,
    'aprun.sh': aprunProgram,
    'record.sh': recorderScript,
    'system.sh': entryProgram,
    'view.sh': viewArguments('/x')[2]!,
    'exec-caller.sh': callerSide!,
    'exec-task.sh': taskSide!,
    'port-pod.sh': inPod[2]!,
    'port.bash': inPod.at(-4)!,
  }
}

function jobScripts(): Record<string, string> {
  const polling = {
    identity: ['position=0 job=$JOB_ID'],
    signals: 'looked',
    reaches: 'group',
    requeueCode: 99,
    reservedCodes: [99, 100],
    limitsSession: true,
  } as const
  const account = { name: 'pool1', uid: 2001, gid: 2001, groups: [2001], home: '/home/pool1' }
  const rental = { ...submission, startsEpochMs: 1e12, assignedEpochMs: 1e12, account }
  const packing = { ...options, tasksPerJob: 2, memoryEnforced: true }
  const settings = {
    groups: undefined,
    variables: {},
    wrapper: '',
    path: '/bin',
    command: ['true'],
  }
  return {
    'job-slurm.sh': batchScript({ ...rental, seenAt: '/y' }, slurmScript, {
      ...options,
      isReadByGroup: true,
    }),
    'job-polling.sh': batchScript({ ...submission, gateSeconds: 60 }, polling, options),
    'job-packed.sh': packedScript(submission, slurmScript, packing),
    'job-pod.sh': podScript(submission, 5),
    'supervisor.sh': supervisorProgram + firstTask({ ...settings, streams: '' }, task),
  }
}

/** Runs the preface of each dialect, because it has further programs in here-documents. */
function prefacePrograms(scratch: string): Record<string, string> {
  const programs: Record<string, string> = {}
  writeFileSync(join(scratch, 'srun'), '', { mode: 0o700 })
  const env = { PATH: `${scratch}:/usr/bin:/bin`, SLURM_JOB_ID: '1' }
  for (const dialect of ['pbs', 'lsf', 'grid_engine', 'slurm'] as const) {
    const cwd = join(scratch, dialect)
    mkdirSync(join(cwd, '.gridnode'), { recursive: true })
    writeFileSync(join(cwd, '.gridnode/script'), '#!/bin/sh\n', { mode: 0o700 })
    const preface = prefaceOf(dialect)
    execFileSync('sh', ['-c', preface], { cwd, env })
    const read = (name: string): string => readFileSync(join(cwd, '.gridnode', name), 'utf8')
    programs[`preface-${dialect}.sh`] = preface
    programs[`commands-${dialect}.sh`] = `gn_command=$1 gn_own=$2\n${read('commands')}`
    programs['wrapper.sh'] = read('bin/srun')
    programs['step.sh'] = read('step')
  }
  return programs
}

function prefaceOf(dialect: Dialect): string {
  const document = {
    dialect,
    name: 'j',
    user: 'ada',
    environment: [],
    array: 1,
    cores: 2,
    memory_mib: 100,
    walltime_seconds: 60,
    script: '',
  } as unknown as JobDocument
  const place = { home: 'a.example', site: 'b.example' }
  return dialectPreface({ document, job: '00000000000c', tasks: [[0, 1]], task: 0, ...place })!
}
