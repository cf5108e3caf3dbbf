// Tests how the lines that several tasks appended to one file are joined for a dependent job.

import { openAppends } from '../../../node/home/inherit-appends.ts'
import { storeGeneratedFile } from '../../../node/staging/generated-file.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { assert, suite } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('merging lines that parent jobs append to a file')
type Version = string | undefined

/** The submitted version, the version that each task received and what it appended, the result. */
const cases: readonly (readonly [Version, readonly (readonly [Version, string])[], string])[] = [
  [
    undefined,
    [
      [undefined, 'x\n'],
      [undefined, 'x\n'],
      ['x\n', 'x\n'],
    ],
    'x\nx\nx\n',
  ],
  [
    'x\nx\n',
    [
      [undefined, 'x\n'],
      [undefined, 'x\n'],
      ['x\n', 'x\n'],
    ],
    'x\nx\nx\n',
  ],
  [
    'x\n',
    [
      ['x\n', 'x\n'],
      ['x\n', 'x\n'],
      ['x\nx\n', 'x\n'],
    ],
    'x\nx\nx\nx\n',
  ],
  [
    undefined,
    [
      [undefined, 'x\n'],
      ['x\n', 'x\n'],
    ],
    'x\nx\n',
  ],
  [
    'a\nb\nc\n',
    [
      ['a\n', 'b\n'],
      ['a\nb\n', 'c\n'],
    ],
    'a\nb\nc\n',
  ],
  [
    'a\nlocal\n',
    [
      ['a\n', 'b\n'],
      ['a\n', 'c\n'],
    ],
    'a\nlocal\nb\nc\n',
  ],
  [
    'a',
    [
      ['a', 'b\n'],
      ['ab\n', 'c\n'],
    ],
    'ab\nc\n',
  ],
]

t(
  '[INHERIT-7] the merged file has each appended line once, whichever version each task started from',
  async (ctx) => {
    const store = await openSpool(ctx, { bytesMax: 2 ** 30 })
    const tree = async (text: Version) => ({
      files: text === undefined ? [] : [await storeGeneratedFile(store, 'log', Buffer.from(text))],
      directories: [],
    })
    for (const [submitted, tasks, expected] of cases) {
      const appends = openAppends(store)
      for (const [text, added] of tasks) {
        const [given, left] = [await tree(text), await tree((text ?? '') + added)]
        const files = {
          job: '1'.repeat(12) as JobId,
          outputs: [],
          past: [],
          sent: given,
          given,
          left,
        }
        appends.add(files, () => 'append')
      }
      const [joined] = await appends.over(await tree(submitted))
      const text = Buffer.from((await store.read(joined!.file.chunks[0]!))!).toString()
      assert.equal([submitted, tasks, text], [submitted, tasks, expected])
    }
  },
)

t(
  '[INHERIT-7] appends are merged even if a parent started from a newer copy than the dependent job has',
  async (ctx) => {
    const store = await openSpool(ctx, { bytesMax: 2 ** 30 })
    const tree = async (text: string, seconds: number) => {
      const file = await storeGeneratedFile(store, 'log', Buffer.from(text))
      return { files: [{ ...file, modifiedEpochUs: seconds * 1e6 }], directories: [] }
    }
    const joinedOver = async (redirection?: 'append') => {
      const appends = openAppends(store)
      for (const [text, added, seconds] of [
        ['id\n', '1\n', 1],
        ['id\n', '2\n', 1],
        ['id\n2\n', '3\n', 3],
      ] as const) {
        const [given, left] = [await tree(text, seconds), await tree(text + added, seconds + 1)]
        appends.add(
          {
            job: '1'.repeat(12) as JobId,
            outputs: [],
            past: [],
            sent: given,
            given,
            left,
          },
          () => redirection,
        )
      }
      const [joined] = await appends.over(await tree('id\n', 1))
      return joined && Buffer.from((await store.read(joined.file.chunks[0]!))!).toString()
    }
    assert.equal(await joinedOver('append'), 'id\n1\n2\n3\n')
    // A longer file alone is no evidence of an append.
    assert.equal(await joinedOver(), undefined)
  },
)

t('[INHERIT-7] recorded appends are joined, unless they may repeat a header', async (ctx) => {
  const store = await openSpool(ctx, { bytesMax: 2 ** 30 })
  const none = { files: [], directories: [] }
  const joinedOf = async (...texts: string[]) => {
    const appends = openAppends(store)
    for (const text of texts) {
      const left = { ...none, files: [await storeGeneratedFile(store, 'log', Buffer.from(text))] }
      const job = '1'.repeat(12) as JobId
      appends.add({ job, outputs: [], past: [], sent: none, given: none, left }, () => 'recorded')
    }
    const [joined] = await appends.over(none)
    return joined && Buffer.from((await store.read(joined.file.chunks[0]!))!).toString()
  }
  assert.equal(await joinedOf('1\n2\n', '3\n4\n'), '1\n2\n3\n4\n')
  assert.equal(await joinedOf('ok\n', 'ok\n'), 'ok\nok\n')
  assert.equal(await joinedOf('id\n1\n', 'id\n2\n'), undefined)
})
