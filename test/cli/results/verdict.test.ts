// Tests the verdict on a run, without files.

import { dirname } from 'node:path'
import {
  changeKinds,
  verdictAtStart,
  verdictOf,
  type Divergence,
  type Run,
} from '../../../cli/results/check/validation/verdict.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the verdict on a run')

/** The job became eligible at 10, and its task started at 20. */
function runOf(record: string, more: Partial<Run> = {}): Run {
  const entries = parseLookups(`${record.replaceAll(', ', '\n')}\n`)
  const uses = fileUsesOf(entries)
  const firstWriteAt = entries.findIndex(({ kind }) => changeKinds.some((one) => one === kind))
  return {
    uses: { ...uses, listedAt: (path) => uses.positionOf(dirname(path), 'listed') },
    written: entries.flatMap(({ kind, path }) => (kind === 'written' ? path : [])),
    deleted: [],
    divergences: [],
    contended: [],
    record: 'complete',
    miss: undefined,
    firstWriteAt: firstWriteAt < 0 ? Infinity : firstWriteAt,
    eligibleEpochMs: 10,
    startedEpochMs: 20,
    ...more,
  }
}

const codeOf = (record: string, more?: Partial<Run>): string =>
  verdictOf(runOf(record, more))?.code ?? 'valid'

const change = (own: Divergence['own'], before: Divergence['before'], more = {}): Divergence => ({
  path: '/d/f',
  own,
  before,
  now: 'other',
  author: 'other',
  epochMs: 30,
  ...more,
})

const diverged = (...args: Parameters<typeof change>) => ({ divergences: [change(...args)] })

t('[VALID-1] a run needs a complete record, unless that is waived, and no miss', () => {
  const states = ['absent', 'incomplete', 'waived'] as const
  assert.equal(
    states.map((record) => codeOf('', { record })),
    ['unrecorded', 'unrecorded', 'valid'],
  )
  assert.equal(codeOf('', { miss: 'needed x' }), 'missed')
})

t('[VALID-2] each deletion is in the record', () => {
  const codes = ['deleted /d/f', 'deleted /d', 'opened /d/f'].map((one) =>
    codeOf(one, { deleted: ['/d/f'] }),
  )
  assert.equal(codes, ['valid', 'valid', 'foreign_deletion'])
})

t('[VALID-3] the use of a path decides whether its concurrent change is a lost update', () => {
  const gone = { now: 'absent' }
  for (const [record, own, before, code, more] of [
    ['appended /d/f', 'append', 'absent', 'valid'],
    ['appended /d/f, locked /d/f', 'append', 'content', 'valid'],
    ['examined /d/f, appended /d/f', 'append', 'content', 'lost_update'],
    ['missing /d/f, appended /d/f', 'append', 'absent', 'lost_update'],
    ['missing /d/f, written /d/f, appended /d/f', 'header', 'absent', 'valid'],
    ['written /d/f', 'write', 'absent', 'valid'],
    ['listed /d, written /d/f', 'write', 'content', 'valid'],
    ['listed /d, written /d/f', 'write', 'absent', 'lost_update'],
    ['examined /d/f, written /d/f', 'write', 'content', 'lost_update'],
    ['claimed /d/f, written /d/f', 'write', 'absent', 'lost_update'],
    ['written /d/f, locked /d/f', 'write', 'empty', 'lost_update'],
    ['opened /d/f, written /d/f', 'write', 'content', 'lost_update'],
    ['ensured /d/f, deleted /d/f', 'deletion', 'content', 'valid', gone],
    ['ensured /d/f, deleted /d/f', 'deletion', 'content', 'lost_update'],
    ['examined /d/f, ensured /d/f, deleted /d/f', 'deletion', 'content', 'lost_update', gone],
    ['deleted /d/f', 'deletion', 'content', 'lost_update', gone],
    ['written /d/f/x', 'entries', 'content', 'lost_update'],
    ['claimed /d/f, deleted /d/f', 'nothing', 'absent', 'lost_update'],
  ] as const)
    assert.equal(codeOf(record, diverged(own, before, more)), code, record)
})

t('[VALID-3] equal bytes are no conflict, unless they are an update or a claim', () => {
  for (const [record, before, more, code] of [
    ['missing /d/f, written /d/f', 'absent', {}, 'valid'],
    ['examined /d/f, written /d/f', 'content', {}, 'valid'],
    ['opened /d/f, written /d/f', 'absent', { isMarker: true }, 'valid'],
    ['missing /d/f, claimed /d/f, written /d/f', 'absent', { isCopy: true }, 'valid'],
    ['missing /d/f, claimed /d/f, written /d/f', 'absent', {}, 'lost_update'],
    ['missing /d/f, written /d/f', 'absent', { isMarker: true }, 'lost_update'],
    ['opened /d/f, written /d/f', 'content', {}, 'lost_update'],
  ] as const)
    assert.equal(codeOf(record, diverged('write', before, { now: 'equal', ...more })), code, record)
})

t('[VALID-3] the tasks of an array may all have found a file absent', () => {
  const [alone, beside] = ['missing /d/f, written /d/f', 'written /d/1, missing /d/f, written /d/f']
  const by = (author: string) => diverged('write', 'absent', { author })
  assert.equal(
    [codeOf(beside, by('task')), codeOf(beside, by('run')), codeOf(alone, by('task'))],
    ['valid', 'lost_update', 'lost_update'],
  )
})

t('[VALID-3] a common directory is a claim if it stays empty, or if its entries collide', () => {
  const directory = (more = {}) => change('directory', 'absent', more)
  const entry = (now: string) => change('write', 'absent', { path: '/d/f/x', now })
  for (const [record, divergences, code] of [
    ['created /d/f, written /d/f/1', [directory()], 'valid'],
    ['created /d/f, written /d/f/x', [directory(), entry('equal')], 'valid'],
    ['created /d/f, written /d/f/x', [directory(), entry('other')], 'lost_update'],
    ['created /d/f, ensured /d/f, written /d/f/x', [directory(), entry('other')], 'valid'],
    ['created /d/f', [directory({ isMarker: true })], 'lost_update'],
    ['created /d/f, ensured /d/f', [directory({ isMarker: true })], 'valid'],
    ['claimed /d/f, created /d/f, written /d/f/1', [directory()], 'lost_update'],
  ] as const)
    assert.equal(codeOf(record, { divergences }), code, record)
})

t("[VALID-4] another run's change to an input counts, and an edit only before the read", () => {
  for (const [record, more, code] of [
    ['opened /d/f', {}, 'valid'],
    ['opened /d/f', { author: 'run' }, 'stale_read'],
    ['opened /d/f', { epochMs: 15 }, 'stale_read'],
    ['time /25, opened /d/f, time /35', {}, 'valid'],
    ['time /35, opened /d/f', {}, 'stale_read'],
  ] as const)
    assert.equal(codeOf(record, diverged('nothing', 'content', more)), code, record)
  const asSubmitted = (epochMs: number) =>
    codeOf('time /35, opened /d/f', {
      ...diverged('nothing', 'content', { epochMs }),
      startedEpochMs: undefined,
    })
  assert.equal([5, 15].map(asSubmitted), ['stale_read', 'valid'])
})

t('[VALID-4] a path that was not found must still be absent, whatever its name', () => {
  for (const path of ['/d/done_2', '/d/done_b', '/d/STOP'])
    assert.equal(
      codeOf(`written /d/done_1, missing ${path}`, diverged('nothing', 'absent', { path })),
      'stale_read',
    )
})

t('[VALID-5] a listing must hold at the start, and after a write at the commit', () => {
  const [early, late] = ['listed /d, written /e/1', 'written /e/1, listed /d']
  for (const [record, more, code] of [
    [early, {}, 'valid'],
    [early, { epochMs: 15 }, 'stale_read'],
    [early, { epochMs: 15, author: 'run' }, 'valid'],
    [early, { epochMs: 5, author: 'run' }, 'stale_read'],
    [early, { epochMs: 5, author: 'task' }, 'valid'],
    ['listed /d', {}, 'valid'],
    [late, {}, 'stale_read'],
    [late, { author: 'task' }, 'stale_read'],
    ['locked /e/1, listed /d', {}, 'stale_read'],
    ['written /e/1, listed /e', {}, 'valid'],
  ] as const) {
    assert.equal(codeOf(record, diverged('nothing', 'absent', more)), code, record)
    const removed = diverged('nothing', 'content', { now: 'absent', ...more })
    assert.equal(codeOf(record, removed), code, record)
  }
  assert.equal(codeOf(late, diverged('nothing', 'content')), 'valid')
})

t('[VALID-4] a run without results is judged only by what they cannot change', () => {
  for (const [record, before, epochMs, codes] of [
    ['opened /d/f', 'content', 15, ['stale_read', 'stale_read']],
    ['opened /d/f, written /d/f', 'content', 15, ['stale_read', 'stale_read']],
    ['time /35, opened /d/f', 'content', 30, [undefined, undefined]],
    ['listed /d', 'absent', 15, ['stale_read', 'stale_read']],
    ['missing /d/f', 'absent', 15, [undefined, 'stale_read']],
    ['missing /d/f, appended /d/f', 'absent', 15, [undefined, undefined]],
  ] as const) {
    const run = runOf(record, diverged('nothing', before, { epochMs }))
    assert.equal(
      [true, false].map((mayContinue) => verdictAtStart(run, mayContinue)?.code),
      codes,
      record,
    )
  }
})
