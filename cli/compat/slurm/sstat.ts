// Emulates `sstat`: shows the usage of running tasks. A task has one step, `batch`.

import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { findLines } from '../../batch/rows.ts'
import { liveSamples } from '../../jobs/usage-text.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { hasStep, ofStep } from './fields.ts'
import { accountingTable } from './sacct.ts'

const sstatOptions = [
  'allsteps a',
  'format o =',
  'fields - =',
  'jobs j =',
  'noheader n',
  'noconvert -',
  'parsable p',
  'parsable2 P',
  'verbose v',
]
const sstatFormat =
  'JobID,MaxVMSize,MaxVMSizeNode,MaxVMSizeTask,AveVMSize,MaxRSS,MaxRSSNode,MaxRSSTask,AveRSS,' +
  'MaxPages,MaxPagesNode,MaxPagesTask,AvePages,MinCPU,MinCPUNode,MinCPUTask,AveCPU,NTasks,' +
  'AveCPUFreq,ReqCPUFreqMin,ReqCPUFreqMax,ReqCPUFreqGov,ConsumedEnergy,MaxDiskRead,' +
  'MaxDiskReadNode,MaxDiskReadTask,AveDiskRead,MaxDiskWrite,MaxDiskWriteNode,MaxDiskWriteTask,' +
  'AveDiskWrite,' +
  ['In', 'Out']
    .flatMap((way) =>
      'Ave Max MaxNode MaxTask Min MinNode MinTask Tot'
        .split(' ')
        .map((kind) => `TRESUsage${way}${kind}`),
    )
    .join(',')

export function readSstat(args: readonly string[]) {
  const parsed = getopt(args, { command: 'sstat', options: sstatOptions })
  const ids = splitIds([...parsed.values('jobs'), ...parsed.operands])
  if (ids.length === 0) throw badUsage('sstat', 'You need to give me a --job to stat.')
  return { parsed, ids }
}

export async function sstat(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, ids } = readSstat(args)
  const { out, err } = context.terminal
  const format = [...parsed.values('format'), ...parsed.values('fields')].join(',')
  const table = accountingTable('sstat', parsed, format || sstatFormat)
  await out.write(table.head)
  for (const id of ids) {
    const [job = '', step] = id.split('.')
    const { lines } = await findLines(context, { ids: [job], state: 'open' })
    const running = step === undefined || step === 'batch' ? lines.filter(hasStep) : []
    if (running.length === 0) {
      const problem = step ? `StepId=${id} not found running.` : `couldn't get steps for job ${id}`
      await err.write(`sstat: error: ${problem}\n`)
      continue
    }
    const samples = await liveSamples(context, running[0]!.row.job)
    for (const line of running) {
      const sample = samples.find(({ task }) => task === (line.task ?? task))
      const measured = { ...line, ...sample, task: line.task }
      const now = context.terminal.nowEpochMs()
      await out.write(table.row((field) => ofStep(field).value(measured, now)))
    }
  }
  // Slurm's sstat succeeds even if it finds no step.
  return exitCodes.done
}
