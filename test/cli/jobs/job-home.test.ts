// Tests the renewal of a signed request that has expired during an outage.

import type { Context } from '../../../cli/base/command.ts'
import { failure } from '../../../cli/base/failure.ts'
import { requestValue } from '../../../cli/jobs/job-home.ts'
import { readSigned } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('signed requests to the home of a job')

t('a renewed request keeps its nonce, so it cannot take effect twice', async (ctx) => {
  const notes: string[] = []
  let nowMs = 1_800_000_000_000
  const call = async (route: string, args?: { body: { note: string } }) => {
    if (route === 'GET /v1/info') return { site: 'a.example' }
    if (notes.push(args!.body.note) > 1) return { kind: 'value', value: {} }
    nowMs += 3_600_000
    throw failure('conflict', 'the request has expired')
  }
  const terminal = { env: { HOME: ctx.tmp(), GRIDNODE_USER: 'ada' }, nowEpochMs: () => nowMs }
  const context = { terminal, client: () => ({ call }) } as unknown as Context
  await requestValue(context, { site: '', verb: 'requeue', job: '3f2a91c0b7d4' })
  const [first, second] = notes.map((note) => assert.accepted(readSigned(note)))
  assert.equal([second!.nonce, second!.at - first!.at], [first!.nonce, 3_600_000])
})
