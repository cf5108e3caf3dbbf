// Tests that the page submits the current content of the form, exactly once.

import { isOf, parseDraft, type DraftText } from '../../../node/console/page/submit/parsed-draft.ts'
import { sendOnce } from '../../../node/console/page/submit/send-once.ts'
import type { DraftResponse } from '../../../protocol/api/drafts.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('submission from the console')
const isAnswer = (error: unknown): boolean => (error as Error).message.startsWith('site:')

t('a job whose response was lost is resent with its original signature', async () => {
  const sent: string[] = []
  const there = new Set<string>()
  let next = async (): Promise<string> => 'ok'
  let signatures = 0
  const submit = sendOnce<string, string>({
    isAnswer,
    send(signed) {
      sent.push(signed)
      return next()
    },
    async letGo(signed) {
      if (there.has(signed)) throw new Error(`site: ${signed} is there`)
    },
  })
  const press = (content: string): Promise<unknown> =>
    submit(content, async () => `${content}${++signatures}`).catch((error: Error) => error.message)
  const fails = (words: string) => async (): Promise<string> => {
    throw new Error(words)
  }

  next = fails('connection lost')
  assert.equal([await press('a'), await press('a')], ['connection lost', 'connection lost'])
  there.add('a1')
  assert.equal(
    await press('b'),
    'site: a1 is there',
    'a user who edits the job is notified that the first version arrived',
  )
  next = fails('site: no')
  assert.equal(await press('b'), 'site: no')
  next = async () => 'ok'
  assert.equal([await press('b'), await press('b')], ['ok', 'ok'])
  assert.equal(sent, ['a1', 'a1', 'b2', 'b3', 'b4'])

  next = fails('connection lost')
  await press('c')
  next = async () => 'ok'
  assert.equal([await press('d'), sent.at(-1)], ['ok', 'd6'], 'the first version did not arrive')
})

t(
  'a validation result is ignored once the form changes, and lost validation requests are retried',
  async () => {
    const of: DraftText = { script: '#!/bin/sh\n', fileName: 'a', args: '', options: {} }
    const answer: DraftResponse = { rows: [], faults: [], wrong: {}, notes: [], inputs: [] }
    const stop = new AbortController()
    const way = { signal: stop.signal, isAnswer, pauseMs: 1 }
    let asked = 0
    const read = await parseDraft(of, {
      ...way,
      ask: async () => {
        if (++asked < 3) throw new Error('connection lost')
        return answer
      },
    })
    assert.equal([asked, read?.draft], [3, answer])
    assert.ok(isOf(read, of) && !isOf(undefined, of))
    for (const part of [{ script: '#!/bin/bash\n' }, { args: 'x' }, { options: { cores: '2' } }]) {
      assert.ok(!isOf(read, { ...of, ...part }), JSON.stringify(part))
    }
    const refused = await parseDraft(of, {
      ...way,
      ask: () => Promise.reject(new Error('site: no')),
    })
    assert.equal(refused?.draft.faults, [{ line: 0, words: 'site: no' }])
    stop.abort()
    assert.equal(await parseDraft(of, { ...way, ask: async () => answer }), undefined)
  },
)
