// Copy-back from two login nodes that share a home on the Linux NFS server. Each node has its own
// NFS client with the default caches, and each of its shells has its own pid namespace. The nodes
// use different groups, so a result file shows which of them has copied it.
// time limit: 3600 s

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { assert, suite } from '../harness.ts'
import {
  bootNfsServer,
  gridnode,
  startClient,
  versions,
  type NfsServer,
} from '../manual/nfs-server.ts'

const t = suite('copy-back on NFS')
let machine: NfsServer

const site = '/var/tmp/site'
const tasks = Array.from({ length: 24 }, (_, at) => at + 1)
const script = `#!/bin/sh
echo $SLURM_ARRAY_TASK_ID >>t.csv
echo $SLURM_ARRAY_TASK_ID
head -c 300000 /dev/urandom >data.$SLURM_ARRAY_TASK_ID
`

t.before(async (ctx) => {
  machine = await bootNfsServer(ctx, '10.0.0.0/16')
  writeFileSync(join(machine.shared, 'job.sh'), script)
  await machine.run(`
    ${gridnode} init --dir ${site} --found testers --cores 2 --memory 2GiB \\
      --listen /ip4/127.0.0.1/tcp/7700 --set accounts.shared=true \\
      --set accounts.in_place=false a.example
    ${gridnode} start --dir ${site} >/admin/shared/daemon.log 2>&1 &
    until grep -q 'is up at' /admin/shared/daemon.log; do
      kill -0 $! || { cat /admin/shared/daemon.log; exit 1; }
      sleep 1
    done`)
})

for (const [index, version] of versions.entries()) {
  t(`two login nodes append each of 24 tasks once on NFS ${version}`, async () => {
    const [first, second] = [2 * index + 1, 2 * index + 2]
    const work = `home${index}/work`
    const on = (node: number, commands: string): string => `(
/run/login${node} unshare --pid --fork --mount-proc setpriv --regid ${node} --clear-groups bash -e <<'END'
export HOME=/srv/nfs/home${index} GRIDNODE_DIR=${site} GRIDNODE_USER=user${index} GRIDNODE_BATCH_HELPER=off
slurm() { ${gridnode} compat --as "slurm/$1" -- "\${@:2}" </dev/null; }
await() { while left=$(slurm squeue -h -j "$1") && [ -n "$left" ]; do :; done; }
mkdir -p /srv/nfs/${work} && cd /srv/nfs/${work}
${commands}
END
)`
    for (const node of [first, second]) {
      await machine.run(startClient(`login${node}`, `10.0.${node}`, version))
    }
    const submit = 'slurm sbatch --parsable -H -a 1-24 --mem 200 -o log --open-mode=append job.sh'
    const id = (await machine.run(on(first, `cp /admin/shared/job.sh . && ${submit}`))).trim()
    // Each node caches a state that the other one then changes.
    await machine.run(on(second, 'test ! -e t.csv && test ! -e log'))
    for (const [at, node] of [first, second, first].entries()) {
      await machine.run(on(node, `slurm scontrol release ${id}_${at + 1}; await ${id}_${at + 1}`))
    }
    const withHelper = `unset GRIDNODE_BATCH_HELPER; await ${id}`
    await machine.run(`
      ${on(first, `slurm scontrol release ${id}; ${withHelper}`)} &
      ${on(second, withHelper)}
      wait $!`)

    const linesOf = async (command: string): Promise<string[]> =>
      (await machine.run(`cd /srv/export/${work} && ${command}`)).trim().split('\n')
    assert.equal(await linesOf('sort -n t.csv'), tasks.map(String))
    assert.equal(await linesOf('sort -n log'), tasks.map(String))
    assert.equal(await linesOf('ls -A | grep -v ^data.[0-9]*$'), ['job.sh', 'log', 't.csv'])
    assert.equal(
      await linesOf('stat -c %s data.*'),
      tasks.map(() => '300000'),
    )
    assert.equal(await linesOf('stat -c %g data.[123]'), [first, second, first].map(String))
    const status = await machine.run(on(second, `${gridnode} status --json ${id}`))
    const { copyBack } = JSON.parse(status) as JobDetail
    assert.equal([copyBack?.state, copyBack?.notes], ['current', []])
  })
}
