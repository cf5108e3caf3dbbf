// Captures what a real Slurm prints for the queries of overflow. As a program, it writes the fixture
// of the selected release:
//
//   GRIDNODE_TEST_SLURM_PREFIX=/usr node test/real/overflow/capture-records.ts

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { queueFormat } from '../../../node/overflow/service/slurm.ts'
import { jobFormat } from '../../../node/overflow/slurm-job.ts'
import { eventually } from '../../harness.ts'
import { separator } from '../../node/overflow/queue-rows.ts'
import { recordsDirectory, type Records } from '../../node/overflow/slurm-records.ts'
import { startSlurmCluster } from '../slurm-cluster.ts'

/** The options of the jobs, by their comment. */
const requests = {
  plain: '',
  sized: '-t 90 -n 2 -c 2 --mem 1500M',
  perCpu: '-n 2 --mem-per-cpu 2G',
  nodes: '-N 2 --ntasks-per-node 2',
  gpu: '--gres gpu:1',
  taskGpus: '-n 2 --gpus-per-task 1',
  oversubscribe: '--oversubscribe',
  exclusive: '--exclusive',
  user: '--exclusive=user',
  license: '-L solver',
  feature: '-C fast',
  once: '--no-requeue',
}

export async function captureRecords(directory: string): Promise<Records> {
  const node = { cpus: 32, gpus: 4, features: 'fast' }
  const cluster = await startSlurmCluster(directory, {
    omitsMain: true,
    nodes: ['n1', 'n2', 'g1', 'g2', 'g3', 'g4'].map((name) => ({ name, ...node })),
    partitions: [
      'PartitionName=main Nodes=n1,n2 Default=YES MaxTime=1-0',
      'PartitionName=whole Nodes=n1 OverSubscribe=EXCLUSIVE DefaultTime=30 DefMemPerCPU=500',
      'PartitionName=grid Nodes=g[1-4] DefMemPerCPU=1',
    ],
    configuration: [
      'Licenses=solver:1',
      'SelectTypeParameters=CR_CPU_Memory',
      'PriorityType=priority/basic',
      'MpiDefault=pmi2',
    ],
  })
  const run = (...argv: string[]) => cluster.command(['env', 'SLURM_TIME_FORMAT=%s', ...argv])
  const sh = (line: string) => run('sh', '-ec', line)
  const submit = (options: string) =>
    sh(`sbatch -D / -o /dev/null --wrap 'exec sleep 1h' ${options}`)
  const show = (...what: string[]) => run('scontrol', '--all', '-o', 'show', ...what)
  try {
    await submit('-p main -N 2 --exclusive --comment blocker')
    await eventually(() => sh('squeue -h -t R | grep .'))
    for (const partition of ['grid', 'main']) {
      for (const [name, options] of Object.entries(requests))
        await submit(`-p ${partition} --comment ${name} ${options}`)
    }
    await submit('-p main --comment held -H')
    await eventually(() => sh('[ -z "$(squeue -h -p grid -t PD,CF)" ] && echo started'))
    await eventually(() => sh('! squeue -h -t PD -o %r | grep -x None && echo explained'))
    await sh('scontrol update node=n2 State=DRAIN Reason="Duplicate jobid"')
    const config = await run('scontrol', 'show', 'config')
    return {
      version: /\d+\.\d+/.exec(await run('squeue', '-V'))![0],
      agent: await run('squeue', '-h', '--noconvert', '-p', 'grid', '-O', jobFormat),
      service: await run('squeue', '-h', '-p', 'main', '-O', queueFormat(separator)),
      nodes: await show('node', 'n1,n2'),
      partitions: await show('partitions'),
      config: config
        .match(/^(BOOT_TIME|Priority|AccountingStorageType|DefMem|Mpi|SelectType).*\n/gm)!
        .join(''),
    }
  } finally {
    await cluster.stop()
  }
}

if (import.meta.main) {
  const directory = mkdtempSync(join(tmpdir(), 'gridnode-'))
  const records = await captureRecords(directory).finally(() =>
    rmSync(directory, { recursive: true }),
  )
  const file = join(recordsDirectory, `${records.version}.json`)
  writeFileSync(file, `${JSON.stringify(records, undefined, 2)}\n`)
}
