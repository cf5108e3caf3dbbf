// Tests forwarded jobs whose agent is alive, but does no work.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { setUpOverflow } from './overflow-site.ts'

let campus: Campus
const t = suite('campus: stalls of the agent')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { slurm: {}, embedded: {} } })
  await setUpOverflow(campus.site('slurm'))
})

function actions(name: string) {
  const user = campus.site('slurm').user(name)
  const run = async (line: string) => (await user.run(`mkdir -p work; cd work; ${line}`)).trim()
  const agent = () => run('cat /run/gridnode-overflow/users/$UID/agent')
  return {
    run,
    agent,
    submit: (script: string) => run(`sbatch --parsable -p grid -t 1 --mem 100 --wrap '${script}'`),
    signalAgent: async (signal: string) => run(`kill -${signal} ${await agent()}`),
    shows: (id: string, expected: RegExp) =>
      eventually(async () => {
        assert.match(await run(`squeue -h -t all -j ${id} -o '%T %P %M %k'`), expected)
        return true
      }),
  }
}

t('[FORWARD-10] the agent continues after a stall that outlasts the time limits', async () => {
  const ada = actions('ada')
  const running = await ada.submit('sleep 15; echo first >first')
  await ada.shows(running, /running at/)
  const before = await ada.agent()
  await ada.signalAgent('STOP')
  const waiting = await ada.submit('echo second >second')
  await ada.shows(running, /^RUNNING grid-proxy 1:[3-5]/)
  await ada.signalAgent('CONT')
  for (const id of [running, waiting]) await ada.shows(id, /^COMPLETED grid-proxy .*ran at/)
  assert.equal([await ada.run('cat first second'), await ada.agent()], ['first\nsecond', before])
  const sent = await campus.site('slurm').client.get<JobDetail>(`/v1/jobs/${waiting}`)
  assert.equal(sent.walltimeSeconds, 60)
})

t(
  '[FORWARD-10] without a working agent, a sent job ends and an unsent one says why it waits',
  async () => {
    const [ada, bob] = [actions('ada'), actions('bob')]
    await bob.shows(await bob.submit('true'), /^COMPLETED grid/)
    await bob.signalAgent('STOP')
    const unsent = await bob.submit('echo "at $GRIDNODE_SITE" >>ran')
    const sent = await ada.submit('sleep 15; echo "at $GRIDNODE_SITE" >>ran')
    await ada.shows(sent, /running at/)
    await ada.signalAgent('STOP')
    await bob.shows(unsent, /^PENDING grid .*waiting: its agent does not respond/)
    await ada.shows(sent, /^COMPLETED grid-proxy .*ran at/)
    await bob.signalAgent('CONT')
    await bob.shows(unsent, /^COMPLETED grid/)
    assert.equal(
      [await ada.run('cat ran'), await bob.run('cat ran')],
      ['at embedded.example', 'at embedded.example'],
    )
  },
)
