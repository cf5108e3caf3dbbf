// Tests what a browser can see of jobs that other users submitted.

import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { Services } from '../../../node/api/services.ts'
import type { Viewer } from '../../../node/http/caller.ts'
import type { JobsPage } from '../../../protocol/api/console.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { federation, submitJob, view } from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite("other users' jobs in the console")

const contents = [
  'GET /v1/view/jobs/:id/log',
  'GET /v1/jobs/:id/log',
  'GET /v1/view/jobs/:id/results',
  'GET /v1/jobs/:id/results/file',
  'GET /v1/jobs/:id/results/all',
]

t('the script, output and results are hidden unless the site allows access to them', async () => {
  const [world, home] = federation(1)
  submitJob(world, home!, jobWith({ name: 'align' }))
  const [[id]] = [...view(home!).entries('jobs')] as [[string, unknown]]
  const people = { nearlySpentFor: () => ({ allowance: 'of the owner' }) }
  const node = { tables: home!.tables, self: home!.self, users: people } as unknown as Services
  const ask = async (route: string, viewer: Viewer, query = ''): Promise<unknown> => {
    const endpoint = endpoints.find((one) => `${one.method} ${one.path}` === route)!
    const asked = endpoint.read({
      pathParam: id,
      query: new URLSearchParams(query),
      body: Buffer.from(route.endsWith('/peek') ? '{"note":"x","task":0,"path":"x"}' : ''),
    })
    assert.ok(asked.ok, route)
    const caller = { via: 'browser' as const, signal: new AbortController().signal, viewer }
    const answer = await endpoint.handle(node, asked.value, caller)
    return answer.ok ? answer.value : answer.refusal.reason
  }
  const eve = (others: Viewer['others'], isAdmin = false): Viewer => ({
    user: 'eve',
    key: 'ee'.repeat(32),
    browser: '',
    isAdmin,
    others,
  })
  const seen = async (viewer: Viewer): Promise<readonly unknown[]> => {
    const detail = (await ask('GET /v1/jobs/:id', viewer)) as JobDetail | string
    const { rows } = (await ask('GET /v1/view/jobs', viewer, 'whose=all')) as JobsPage
    if (typeof detail === 'string') return [detail, rows.length]
    return [detail.script !== '' && (detail.isOthers ? 'to read' : 'to control'), rows.length]
  }
  assert.equal(await seen(eve('none')), ['not_found', 0])
  assert.equal(await seen(eve('summary')), [false, 1])
  assert.equal(await seen(eve('all')), ['to read', 1])
  assert.equal(await seen(eve('none', true)), ['to control', 1])
  const readable = (await ask('GET /v1/jobs/:id', eve('all'))) as JobDetail
  assert.equal(readable.allowance, undefined, "the owner's allocation is hidden from other users")
  const {
    rows: [row],
  } = (await ask('GET /v1/view/jobs', eve('all'), 'whose=all')) as JobsPage
  assert.equal(row?.isOthers, true, 'the list offers no actions for the job')
  const { rows } = (await ask('GET /v1/view/jobs', eve('all'))) as JobsPage
  assert.equal(rows.length, 0, 'by default, users see only their own jobs')

  const task = view(home!).get('homeTasks', taskKey(id as JobId, 0))!
  const failed = { ...task, state: 'failed', reason: 'exit_code', detail: 'exit code 3' }
  home!.tables.set('homeTasks', new Map([[taskKey(id as JobId, 0), failed]]))
  const failures = async (viewer: Viewer): Promise<number | undefined> =>
    ((await ask('GET /v1/jobs/:id', viewer)) as JobDetail).failures?.length
  assert.equal(
    [await failures(eve('all')), await failures(eve('summary'))],
    [1, undefined],
    'log tails require permission to read the logs',
  )

  const ofJobs = endpoints
    .filter(({ path, access }) => access.browser !== 'none' && path.includes('/jobs/:id'))
    .map(({ method, path }) => `${method} ${path}`)
  for (const route of ofJobs) {
    assert.equal(await ask(route, eve('none'), 'path=x').catch(String), 'not_found', route)
  }
  for (const route of contents) {
    assert.equal(await ask(route, eve('summary'), 'path=x').catch(String), 'not_found', route)
  }
})
