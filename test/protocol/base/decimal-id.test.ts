// Tests decimal job ids: conversion in both directions, over the whole range.

import {
  decimalOf,
  jobOfDecimal,
  shownTaskId,
  taskNumberOf,
  taskWithNumber,
} from '../../../protocol/base/decimal-id.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('decimal job ids')

t('ids round-trip through decimal, including at the ends of the range', () => {
  for (const id of ['000000000000', '000000000001', '3f2a91c0b7d4', 'ffffffffffff']) {
    const decimal = decimalOf(id)
    assert.match(decimal, /^(0|[1-9][0-9]{0,14})$/)
    assert.equal(jobOfDecimal(decimal), id)
  }
  assert.equal(decimalOf('ffffffffffff'), '281474976710655')
})

t('rejects malformed and out-of-range decimal ids', () => {
  for (const text of ['', '-1', '1.0', '01', ' 1', '1e3', '281474976710656', '9'.repeat(16)]) {
    assert.equal(jobOfDecimal(text), undefined)
  }
})

t('the tasks of a sparse array have consecutive numbers', () => {
  const job = { job: '0000000003ef', number: 9, firstTaskNumber: 10, taskIndices: '0,5-6,900' }
  const indices = [0, 5, 6, 900]
  assert.equal(
    indices.map((index) => shownTaskId(job, index)),
    ['10', '11', '12', '13'],
  )
  assert.equal(
    [9, 10, 11, 12, 13, 14].map((number) => taskWithNumber(job, number)),
    [undefined, ...indices, undefined],
  )
  assert.equal([taskNumberOf(job, 4), taskNumberOf(job, 901)], [undefined, undefined])
  assert.equal(shownTaskId({ job: job.job }, 5), '1007000000005')
})
