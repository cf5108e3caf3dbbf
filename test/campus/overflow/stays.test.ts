// Tests `gridnode admin stays` with jobs of Slurm's own sbatch, of the batch commands and of `submit`.
// group: overflow-service

import type { StaysResponse } from '../../../protocol/api/stays.ts'
import { assert, eventually } from '../../harness.ts'
import { plainGroup as group } from './groups.ts'
import { occupyMain } from './native-jobs.ts'
import { withoutLogin } from './queue-view.ts'
import { configure } from './shared-campus.ts'

const t = group.suite('campus: why jobs stay')

const asAdmin = (line: string) => group.home().user('gridnode').run(line)
const report = async () => JSON.parse(await asAdmin('gridnode admin stays --json')) as StaysResponse
const solver = '/apps/solver/bin/solve solved'

function submit(user: string, directory: string, command: string, script: string) {
  group.home().user(user).write(`${directory}/job.sh`, `#!/bin/bash\n${script}\n`)
  const options = user === 'bob' ? ({ compat: 'slurm' } as const) : {}
  return group.home().user(user).run(`cd ~/${directory}; ${command} job.sh`, options)
}
const forward = (directory: string, options: string, script: string) =>
  submit('ada', directory, `sbatch -p main,grid -t 5 --mem 100 -o out ${options}`, script)
const native = (directory: string, options: string, script: string) =>
  submit('bob', directory, `sbatch -t 5 --mem 100 -o out ${options}`, script)

/** Each line has the cause, and the tasks and cores that wait. */
const lists = (...expected: string[]) =>
  eventually(async () => {
    const lines = (await group.home().client.get<StaysResponse>('/v1/stays')).rows
      .filter(({ tasks, coreSeconds }) => tasks > 0 && coreSeconds > 0)
      .map(({ code, subject = '-', tasks, cores }) => `${code} ${subject} ${tasks} ${cores}`)
    assert.equal(
      lines.sort(),
      expected,
      `${lines.join('\n')}\n${await withoutLogin(group.home(), 'squeue -o "%i %Z %T %k"')}`,
    )
    return true
  })

t.alone(
  '[STAY-3] [STAY-5] a reason survives restarts, and its setting lets the waiting jobs leave',
  async (ctx) => {
    await occupyMain(group.home())
    ctx.after(() => group.home().user('ada').run('gridnode cancel --name own'))
    await forward('solve', '-c 2', solver)
    // The service notices this job later than the daemon would notice bob's.
    await lists('software_not_exported /apps/solver 1 2')
    await native('solve', '', solver)
    await submit('ada', 'own', 'gridnode submit --name own --walltime 5m --memory 100MiB', solver)
    await forward('input', '-a 1-9 -i /etc/passwd', 'cat')
    const expected = ['job_option - 9 9', 'software_not_exported /apps/solver 3 4']
    await lists(...expected)
    const text = await asAdmin('gridnode admin stays')
    assert.match(
      text,
      /ada \d+%, 1 more .* software is not exported: \/apps\/solver\n[^]*data\.export_software/,
    )
    assert.ok(
      !/stay|solver/.test((await group.home().user('gridnode').attempt('gridnode health')).out),
    )

    const [before] = (await report()).rows
    await group.overflow().stop()
    await group.home().restart()
    assert.ok((await report()).rows[0]!.coreSeconds >= before!.coreSeconds)
    await group.overflow().start()
    await lists(...expected)

    await configure(ctx, group.home(), 'data.export_software', '["/apps/solver"]')
    await lists('job_option - 9 9', 'software_not_exported /apps/solver 1 1')
    for (const user of ['ada', 'bob'])
      await eventually(() => group.home().user(user).read('solve/out') === 'solved\n')
  },
)

t.alone('[STAY-1] hosts, earlier runs and the submit filter have causes of their own', async () => {
  await occupyMain(group.home())
  group.home().user('ada').write('private/notes', 'x')
  await submit('ada', 'plain', 'sbatch -p main -t 5 --mem 100', 'true')
  await forward('module', '', 'module load mesher/2')
  await forward('miss', '', 'cat ~/"$(echo seton/etavirp | rev)"')
  await forward('fail', '', '[ -z "$GRIDNODE_SITE" ]')
  await native('fixed', '-J fixed', 'true')
  await native('chain', '-a 1-2%1 --hold', 'true')
  await native('wide', '-N 2', 'true')
  await lists(
    'failed_elsewhere - 1 1',
    'missed_file - 1 1',
    'overflow_off - 1 1',
    'size nodes 1 2',
    'software_not_exported mesher/2 1 1',
    'submit_filter - 1 1',
  )
})
