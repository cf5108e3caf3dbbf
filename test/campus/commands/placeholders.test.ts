// Tests the Slurm commands on native jobs whose tasks have partly or entirely left for another site.
// group: campus-accounting

import { assert, eventually, suite } from '../../harness.ts'
import { accountingCampus } from '../groups.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from '../native/native-site.ts'
import { endWork, setTemporarily, type SharedCampus } from '../shared.ts'

let campus: SharedCampus
let ada: NativeUser
const t = suite('campus: batch commands and placeholders')
t.before(async (ctx) => {
  campus = await accountingCampus()
  const [slurm, idle] = [campus.site('slurm'), campus.site('sge').user('gridnode')]
  await setTemporarily(ctx, slurm, inPlace)
  ctx.after(() => Promise.all(['ada', 'bob'].map((name) => endWork(slurm, name))))
  // Two cores of n1 remain, and one other site.
  await slurm.user('bob').run(`for size in '-w n1 -c 2' '-w n2 -c 8'; do
    sbatch $size -o /dev/null --wrap 'sleep 900'; done`)
  await idle.run('gridnode drain')
  ctx.after(() => idle.run('gridnode undrain'))
  await eventually(async () => (await slurm.user('bob').run('squeue -h -t PD')) === '')
  ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter('work')
})

const submit = (args: string) => ada.run(`sbatch --parsable -t 9 --mem 10 ${args}`)
const placeholders = () => ada.plain('squeue -hr --me -t PD -o "%i %r" | sort')

t('each task is listed once, and only the side that has it controls it', async () => {
  const job = await submit("-a 1-4 -J mixed --wrap 'sleep 500'")
  await ada.until(job, ({ tasks }) => tasks.running === 4)
  const held = `${job}_3 JobHeldUser\n${job}_4 JobHeldUser`
  const sites = ['n1', 'n1', 'embedded.example', 'embedded.example']
  const running = sites.map((site, at) => `${job}_${at + 1} RUNNING ${site}`).join('\n')
  for (const selection of ['--me', `-j ${job}`, '-n mixed -p main']) {
    assert.equal(await ada.run(`squeue -h ${selection} -o "%i %T %N" | sort`), running)
  }
  assert.equal(await ada.run('squeue -h -t PD'), '')
  assert.equal(await ada.run(`scontrol -o show job ${job} | grep -c JobState=`), '4')
  const history = `sacct -nXP --delimiter=' ' -j ${job} -o JobID,State,NodeList | sort`
  await eventually(async () => (await ada.run(history)) === running)

  await ada.attempt(`scontrol release ${job}; scontrol release name=mixed; scancel -t PD --me`)
  assert.equal(await placeholders(), held)
  await campus.site('slurm').stop('TERM')
  assert.equal((await ada.attempt(`scontrol release ${job}`)).code, 3)
  await campus.site('slurm').start()
  assert.equal(await placeholders(), held)

  await ada.run(`scancel ${job}_4`)
  await eventually(async () => (await ada.run('squeue -h --me -o %K | sort | xargs')) === '1 2 3')
  assert.equal(await ada.attempt('scancel -u ada'), { code: 0, out: '', err: '' })
  assert.equal((await ada.until(job, hasEnded)).state, 'cancelled')
  await eventually(async () => (await ada.plain('squeue -h --me')) === '')
})

t('a job that ran elsewhere is completed, not cancelled', async () => {
  await campus.site('slurm').user('bob').run("sbatch -n 2 -o /dev/null --wrap 'sleep 900'")
  const job = await submit('-W --wrap hostname')
  assert.equal(await ada.run('squeue -h --me'), '')
  await eventually(async () => (await placeholders()) === '')
  assert.equal(await ada.run(`sacct -nP -j ${job} -o State`), 'COMPLETED')
  assert.equal(await ada.run(`sacct -nP -o JobID,State | grep '^${job}|'`), `${job}|COMPLETED`)
  assert.equal(await ada.run(`squeue -h --me -t all -n wrap -o %T`), 'COMPLETED')
})
