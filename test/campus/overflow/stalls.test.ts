// Tests forwarded jobs whose agent is alive, but does no work.
// group: overflow-jobs

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert } from '../../harness.ts'
import { jobsGroup as group } from './groups.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: stalls of the agent')

function actions(name: string) {
  const user = group.home().user(name)
  const run = async (line: string) => (await user.run(`mkdir -p work; cd work; ${line}`)).trim()
  const agent = () => run('cat /run/gridnode-overflow/users/$UID/agent')
  return {
    run,
    agent,
    submit: (script: string) => run(`sbatch --parsable -p grid -t 1 --mem 100 --wrap '${script}'`),
    signalAgent: async (signal: string) => run(`kill -${signal} ${await agent()}`),
    shows: (id: string, expected: RegExp) =>
      jobShows(group.home(), id, expected, ['State', 'Partition', 'TimeUsed', 'Comment']),
  }
}

t.waiting(
  '[FORWARD-10] the agent continues after a stall that outlasts the time limits',
  async () => {
    const eve = actions('eve')
    const running = await eve.submit('sleep 30; echo first >first')
    await eve.shows(running, /running at/)
    const before = await eve.agent()
    await eve.signalAgent('STOP')
    const waiting = await eve.submit('echo second >second')
    await eve.shows(running, /^RUNNING grid-proxy 1:[3-5]/)
    await eve.signalAgent('CONT')
    for (const id of [running, waiting]) await eve.shows(id, /^COMPLETED grid-proxy .*ran at/)
    assert.equal([await eve.run('cat first second'), await eve.agent()], ['first\nsecond', before])
    const sent = await group.home().client.get<JobDetail>(`/v1/jobs/${waiting}`)
    assert.equal(sent.walltimeSeconds, 60)
  },
)

t.waiting(
  '[FORWARD-10] without a working agent, a sent job ends and an unsent one says why it waits',
  async () => {
    const [fay, gus] = [actions('fay'), actions('gus')]
    await gus.shows(await gus.submit('true'), /^COMPLETED grid/)
    await gus.signalAgent('STOP')
    const unsent = await gus.submit('echo "at $GRIDNODE_SITE" >>ran')
    const sent = await fay.submit('sleep 30; echo "at $GRIDNODE_SITE" >>ran')
    await fay.shows(sent, /running at/)
    await fay.signalAgent('STOP')
    await gus.shows(unsent, /^PENDING grid .*waiting: its agent does not respond/)
    await fay.shows(sent, /^COMPLETED grid-proxy .*ran at/)
    await gus.signalAgent('CONT')
    await gus.shows(unsent, /^COMPLETED grid/)
    assert.equal(
      [await fay.run('cat ran'), await gus.run('cat ran')],
      ['at embedded.example', 'at embedded.example'],
    )
  },
)
