// Tests what `status`, `why` and the output file tell the owner of a job that returns or stays, or of an array.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import { occupyMain } from './native-jobs.ts'
import { setUpOverflow } from './overflow-site.ts'

let site: CampusSite
let free: () => Promise<void>

const t = suite('campus: the status of overflow jobs')
t.before(async (ctx) => {
  site = (await openCampus(ctx, { inPlace: true, sites: { slurm: {}, embedded: {} } })).site(
    'slurm',
  )
  await setUpOverflow(site)
  free = await occupyMain(site)
})

const run = async (line: string) =>
  (await site.user('ada').run(line)).replaceAll(/\s+/g, ' ').trim()

async function submit(name: string, options: string, script: string): Promise<string> {
  site.user('ada').write(`${name}/job.sh`, `#!/bin/bash\n${script}\n`)
  return run(`cd ~/${name}; sbatch --parsable -p main,grid -t 5 --mem 100 ${options} job.sh`)
}

const until = (id: string, state: RegExp) =>
  eventually(async () => {
    assert.match(await run(`squeue -h -t all -j ${id} -o '%T %k'`), state)
    return true
  })

t('[FORWARD-2] a job that stays shows its reason, although the daemon lacks it', async () => {
  const id = await submit('stays', '', '#GRID --sites home\ntrue')
  await until(id, /^PENDING gridnode: returned: it stays at home: it is restricted/)
  for (const command of ['status', 'why'])
    assert.match(
      await run(`! gridnode ${command} ${id} 2>&1`),
      /is PENDING in \S+; it stays at home: it is restricted/,
    )
  assert.match(await run('! gridnode status 999 2>&1'), /not found.*sacct -j 999/)
})

t('[FORWARD-2] the tasks of an array have their names from Slurm', async () => {
  const id = await submit('array', '-a 1-3', 'echo task $SLURM_ARRAY_TASK_ID')
  await until(id, /^(COMPLETED.*){3}$/)
  const list = await run('gridnode status')
  for (const task of [1, 2, 3]) assert.match(list, new RegExp(` ${id}_${task}\\b`))
  assert.match(await run(`gridnode status ${id}`), `one task of array ${id}`)
  assert.match(await run(`gridnode status ${id}_1`), `forwarded for Slurm job ${id}_1`)
  assert.equal(await run(`gridnode logs ${id}_2`), 'task 2')
  assert.match(await run(`! gridnode cancel ${id}_0 2>&1`), `task ${id}_0 not found`)
})

t('[FORWARD-5] a job that has returned says so, and where its first output is', async () => {
  const script = '[ -z "$GRIDNODE_SITE" ] || { echo broken >&2; exit 3; }; echo fine'
  const id = await submit('returns', '-o out', script)
  await until(id, /^PENDING gridnode: returned: it failed/)
  assert.match(
    await run('cat ~/returns/out'),
    new RegExp(`gridnode: job ${id} has returned.*exit code 3.*gridnode logs ${id}`),
  )
  assert.equal(await run(`gridnode logs ${id}`), 'broken')
  for (const command of [
    'status',
    `why ${id}`,
    `fetch ${id} first 2>&1`,
    `wait ${id} 2>&1 || true`,
  ])
    assert.match(await run(`gridnode ${command}`), 'returned to Slurm: it failed')
  await free()
  await until(id, /^COMPLETED/)
  assert.equal(await run('cat ~/returns/out'), 'fine')
  const text = await run(`TZ=Asia/Kolkata gridnode status ${id}`)
  assert.match(
    text,
    /returned to Slurm: it failed.*sacct -j.*submitted \S+ \S+\+05:30.*outputs all files/,
  )
  assert.ok(!text.includes('job apply'))
})
