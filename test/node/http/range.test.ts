// Tests which part of a file the headers of a download select.

import { selectRange } from '../../../node/http/range.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ranges of a download')
const select = (range: string, more = {}) => selectRange({ range, ...more }, 10, '"v1"')

t('one range is sent, limited to the size of the file', () => {
  assert.equal(select('bytes=2-4'), { status: 206, start: 2, end: 5 })
  assert.equal(select('bytes=2-', { 'if-range': '"v1"' }), { status: 206, start: 2, end: 10 })
  assert.equal(select('bytes=2-99'), { status: 206, start: 2, end: 10 })
  assert.equal(select('bytes=-3'), { status: 206, start: 7, end: 10 })
})

t('several ranges, an invalid header or another version select the whole file', () => {
  for (const range of ['', 'bytes=0-1,4-5', 'bytes=4-2', 'bytes=-', 'lines=0-1'])
    assert.equal(select(range), { status: 200 }, range)
  assert.equal(select('bytes=2-', { 'if-range': '"v0"' }), { status: 200 })
})

t('a range beyond the end and a failed condition are refused', () => {
  for (const range of ['bytes=10-', 'bytes=-0']) assert.equal(select(range), { status: 416 }, range)
  assert.equal(select('bytes=2-', { 'if-match': '"v0"' }), { status: 412 })
})
