// [ADMIT-2] Collects what an agent needs in order to stage a pending job.

import { constants, open } from 'node:fs/promises'
import { join } from 'node:path'
import { proxyStayOf } from '../../../protocol/handling/handling.ts'
import { codeOf } from '../../system/failure.ts'
import { excessOf } from '../setup/excess.ts'
import { definedNodes, featuresOf } from '../setup/layout.ts'
import { readSlurmConf } from '../setup/slurm-conf.ts'
import { hasFeatures, jobFormat, parseJobs, wholeNodesMax, type SlurmJob } from '../slurm-job.ts'
import type { Submission } from '../spool.ts'
import { hasUsualLimit } from './limits.ts'
import { readLogin } from './opt-in.ts'
import { findArguments, parseEnvironment } from './saved-job.ts'
import { sharingOf } from './sharing.ts'
import { command, fieldOf, nameOf, scontrol, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Service } from './state.ts'

/** Slurm's default `max_script_size`. */
const fileBytesMax = 4 * 2 ** 20
const stateBytesMax = 2 ** 30
/** The controller saves its state every five seconds. */
const saveSecondsMax = 20
/** These differ between the tasks of an array, or change while a job waits. */
const transient = {
  JobID: '',
  ArrayTaskID: '',
  Partition: '',
  StartTime: '',
  Reason: '',
  Comment: '',
}

/** Returns a reader for one pass. It returns undefined for a job that cannot be read yet. */
export function openSubmissions(service: Service) {
  const { settings, cluster } = service
  const location = fieldOf(cluster.config, 'StateSaveLocation')
  const release = Number.parseFloat(fieldOf(cluster.config, 'SLURM_VERSION'))
  let state: Promise<Buffer | undefined> | undefined

  async function savedPart(job: QueuedJob, { Command, WorkDir }: SlurmJob['fields']) {
    const directory = join(location, `hash.${job.arrayId % 10}`, `job.${job.arrayId}`)
    const script = await readSaved(join(directory, 'script'), fileBytesMax)
    const stored = await readSaved(join(directory, 'environment'), fileBytesMax)
    const variables = stored && parseEnvironment(stored)
    if (!script || !variables) return {}
    const identity = { ...job, command: Command, directory: WorkDir }
    const isPlain = Command === '' && job.tasks === ''
    const bytes = isPlain
      ? undefined
      : await (state ??= readSaved(join(location, 'job_state'), stateBytesMax))
    const more = isPlain
      ? { args: [], variables: [] }
      : bytes && findArguments(bytes, identity, release)
    if (!more) return nowSeconds() < job.submitted + saveSecondsMax ? undefined : {}
    const text = script.subarray(0, script.at(-1) === 0 ? -1 : undefined).toString('base64')
    return {
      saved: { script: text, args: more.args, variables: [...variables, ...more.variables] },
    }
  }

  return async (job: QueuedJob): Promise<Submission | undefined> => {
    const name = nameOf({ ...job, tasks: job.tasks.split(',', 1)[0]! })
    const argv = ['squeue', '--all', '--local', '--array', '--noconvert', '-h', `--jobs=${name}`]
    const [record] = parseJobs(await command(settings, [...argv, '-O', jobFormat]))
    const saved = record?.state === 'pending' && (await savedPart(job, record.fields))
    if (!saved) return undefined
    // Only scontrol shows whether the nodes are requested or estimated, and the unit of the memory.
    const shown = await scontrol(settings, 'show', 'job', name)
    const request = shown.slice(shown.search(/ UserId=\S+\(\d+\) GroupId=/))
    const perNode = Number.parseInt(fieldOf(request, 'NtasksPerN:B:S:C')) || Infinity
    const stated = Number(/^(\d+)-/.exec(fieldOf(request, 'NumNodes'))?.[1] ?? 1)
    const nodes = Math.max(stated, Math.ceil(Number(record.fields.NumTasks) / perNode) || 1)
    const isMemoryPerCpu = fieldOf(request, 'MinMemoryCPU') !== ''
    const conf = readSlurmConf(settings.slurmConf)
    const [proxyNode] = definedNodes(settings, conf).values()
    const { Feature } = record.fields
    const isExclusive = sharingOf(service, job) === 'exclusive'
    const throttle = Number(fieldOf(shown, 'ArrayTaskThrottle')) || 0
    const hasHome = job.partitions.some((one) => one !== settings.partition)
    const stay = proxyStayOf({
      isSerialAtHome: throttle === 1 && hasHome,
      hasPrimaryGroup: job.gid === (await readLogin(job.uid))?.gid,
      namesNodes: fieldOf(request, 'ReqNodeList') !== '(null)',
      nodes,
      wholeNodes: isExclusive ? job.nodes : 0,
      wholeNodesMax: wholeNodesMax(settings.nodes.length, cluster.isShared),
      proxyNodes: settings.nodes.length,
      proxiesHaveFeatures: Feature === '' || hasFeatures(featuresOf(proxyNode), Feature),
      excess: excessOf(
        record.fields,
        { nodes, isMemoryPerCpu, sockets: Number(fieldOf(request, 'Socks/Node')) || 1 },
        settings,
        conf,
      ),
    })
    return {
      ...saved,
      fields: {
        ...record.fields,
        ...transient,
        NumNodes: String(nodes),
        ...(job.isExclusive && !isExclusive && { Exclusive: 'NO' }),
      },
      submittedEpochMs: job.submitted * 1_000,
      isMemoryPerCpu,
      throttle,
      cluster: fieldOf(cluster.config, 'ClusterName'),
      qos: job.qos,
      hasHome,
      homeQueue: job.partitions.toSorted().find((one) => one !== settings.partition),
      hasUsualLimit: await hasUsualLimit(service, job, record.minutes),
      obstacle: stay?.text,
      ...(stay && { cause: stay.cause }),
    }
  }
}

/** Returns undefined if the file is too large, or not available on this machine. */
async function readSaved(path: string, bytesMax: number): Promise<Buffer | undefined> {
  try {
    await using file = await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK)
    const status = await file.stat()
    return status.isFile() && status.size <= bytesMax ? await file.readFile() : undefined
  } catch (error) {
    if (['ENOENT', 'EACCES'].includes(codeOf(error) ?? '')) return undefined
    throw error
  }
}
