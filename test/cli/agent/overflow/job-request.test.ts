// Tests how the agent and the daemon read Slurm's record of a forwarded job.

import {
  sbatchArguments,
  submittersVariables,
  identityOptions,
  unsendableVariable,
} from '../../../../cli/agent/overflow/job-request.ts'
import { parsePartitions } from '../../../../cli/agent/overflow/partitions.ts'
import { commentWith, parseJobs } from '../../../../node/overflow/slurm-job.ts'
import { proxyStates } from '../../../../node/scheduler/native/slurm-proxies.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import { sizeOf } from '../../../../protocol/scripts/job-document.ts'
import { assert, suite } from '../../../harness.ts'
import { slurmRecord } from '../../../node/overflow/slurm-record.ts'
import { whyForwardedStays } from '../../../node/overflow/slurm-records.ts'

const t = suite("Slurm's record of a forwarded job")

const jobWith = (fields: object) => parseJobs(slurmRecord(fields))[0]!

t('[FORWARD-2] the request is that of the record, in the formats of all versions', () => {
  const size = (fields: object, env = {}) => {
    const args = sbatchArguments(jobWith(fields), env)
    const read = readDirectives('#!/bin/sh\n', { dialect: 'slurm', args })
    assert.ok(read.ok, args.join(' '))
    const { cores, memory_mib, gpus, chunks } = sizeOf(read.value.options)
    return [chunks?.[0]!.nodes ?? 1, cores, memory_mib, gpus, read.value.options.walltimeSeconds]
  }
  assert.equal(size({ TimeLimit: '365-00:00:00' }), [1, 1, 1_024, 0, undefined])
  assert.equal(size({ TimeLimit: '1-00:01:00', MinMemory: '1500M' }), [1, 1, 1_500, 0, 86_460])
  const wide = {
    NumNodes: '2',
    NumTasks: '4',
    'cpus-per-task': '3',
    MinCpus: '6',
    MinMemory: '10M',
  }
  const env = { SLURM_NTASKS_PER_NODE: '2', SLURM_MEM_PER_CPU: '10' }
  assert.equal(size(wide, env), [2, 12, 120, 0, 300])
  assert.equal(size({ ...wide, MinMemory: '500M' }, env)[2], 1_000)
  for (const gres of ['gpu:2', 'gres:gpu:2', 'gres/gpu:a100:2', 'cpu=1,gres/gpu=2'])
    assert.equal(size({ 'tres-per-node': gres })[3], 2, gres)
  assert.equal(size({ 'tres-per-node': 'gres/gpu' })[3], 1)
})

t('[FORWARD-5] what only this cluster provides keeps a job here', () => {
  const why = (fields: object, env = {}) => whyForwardedStays(jobWith(fields), env)
  assert.equal(why({ 'tres-per-task': 'cpu=2' }), undefined)
  assert.match(why({ Licenses: 'matlab:1' })!, 'licenses')
  assert.match(why({ 'tres-per-node': 'gres/gpu:1,gres/lscratch:5' })!, 'lscratch:5')
  assert.match(
    why({}, { _SLURM_SPANK_OPTION_pyxis_container_image: 'x' })!,
    'pyxis_container_image',
  )
})

t('[FORWARD-2] the variables of a PBS script are sent, or keep the job here', () => {
  const env = { PBS_O_WORKDIR: '/w', PBS_JOBID: '7', SLURM_JOB_ID: '7', SLURM_JOBID: '7' }
  const { environment, facts } = identityOptions(jobWith({}), env)
  assert.equal(
    environment!.map(({ name }) => name),
    ['PBS_O_WORKDIR', 'SLURM_JOB_NAME'],
  )
  assert.equal(facts, { pbs_job_id: '7' })
  assert.equal(unsendableVariable('cd $PBS_O_WORKDIR; echo $LSB_JOBID', env), undefined)
  assert.equal(unsendableVariable('mkdir $PBS_JOBID', env), 'PBS_JOBID')
})

t("[FORWARD-1] a job's variables select neither the agent's key nor the proxy's devices", () => {
  const own = { A: '1', GRIDNODE_BATCH_OPTIONS: '--budget 1' }
  const others = { GRIDNODE_USER_KEY: 'k', GRIDNODE_BATCH_HELPER: 'off', CUDA_VISIBLE_DEVICES: '0' }
  assert.equal(submittersVariables({ ...own, ...others }), own)
})

t("[VAR-10] Slurm's settings for mpirun stay here, and the owner's are sent", () => {
  const own = { HYDRA_BOOTSTRAP: 'ssh', OMPI_MCA_btl: 'self' }
  const slurms = { I_MPI_HYDRA_BOOTSTRAP: 'slurm', PRTE_MCA_plm_slurm_args: '--external-launcher' }
  assert.equal(submittersVariables({ ...own, ...slurms }), own)
})

t("[FORWARD-3] the owner's comment stays, whatever it contains", () => {
  const { fields, name } = jobWith({ Comment: 'a|b\nc', ArrayJobID: '5', ArrayTaskID: '0' })
  assert.equal(name, '5_0')
  assert.equal(commentWith(commentWith(fields.Comment, 'one'), 'two'), 'a|b\nc; gridnode: two')
  assert.equal(commentWith('gridnode: one', 'two'), 'gridnode: two')
})

t('[FORWARD-7] only an ended or moved job loses its run', () => {
  const text =
    '1|RUNNING|grid\n2|PENDING|main,grid\n3|COMPLETING|grid\n4|FAILED|grid\n5|RUNNING|main\n'
  const proxies = [1, 2, 3, 4, 5, 6].map((id) => ({ id, partition: 'grid' }))
  assert.equal(proxyStates(text, proxies).join(), 'waiting,waiting,waiting,ended,home,hidden')
})

t(
  "[FORWARD-2] a partition's defaults precede the cluster's, and its maximum is the limit without a default",
  () => {
    const text =
      'PartitionName=a Default=YES DefaultTime=04:00:00 MaxTime=2-00:00:00 DefMemPerNode=500\n' +
      'PartitionName=b Default=NO DefaultTime=NONE MaxTime=01:00:00 DefMemPerNode=UNLIMITED\n'
    assert.equal(parsePartitions(text, 'DefMemPerCPU    = 4000\n'), [
      {
        name: 'a',
        isDefault: true,
        defaults: { memoryMib: 500 },
        seconds: 14_400,
      },
      { name: 'b', isDefault: false, defaults: { memoryMibPerCore: 4_000 }, seconds: 3_600 },
    ])
  },
)

t("[VAR-14] a task has its owner's XDG_CONFIG_HOME, and the agent keeps its own", () => {
  const env = { XDG_CONFIG_HOME: '/project/settings' }
  assert.equal(identityOptions(jobWith({}), env).environment![0], {
    name: 'XDG_CONFIG_HOME',
    value: '/project/settings',
  })
  assert.equal(submittersVariables(env), {})
})
