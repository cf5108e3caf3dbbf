// Tests the cache of verified chunks. An entry is valid for ten minutes, while its file is
// unchanged.

import { openCheckedChunks } from '../../../node/staging/spool/verified-chunks.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('cache of verified chunks')
const file = { ino: 7, mtimeMs: 1_000, ctimeMs: 1_001 }

t("a chunk's verification stays valid for ten minutes, unless its file changes", () => {
  let nowMs = 5_000
  const checked = openCheckedChunks(() => nowMs)
  const hash = sha256Hex('a')
  assert.equal(checked.has(hash, file), false)
  checked.add(hash, file)
  assert.equal(checked.has(hash, file), true)
  assert.equal(checked.has(sha256Hex('b'), file), false)
  for (const change of [{ ino: 8 }, { mtimeMs: 1_002 }, { ctimeMs: 1_002 }]) {
    assert.equal(checked.has(hash, { ...file, ...change }), false)
  }
  nowMs += 600_000
  assert.equal(checked.has(hash, file), false)
})

t('evicts the oldest entry at its size limit', () => {
  const checked = openCheckedChunks(() => 0)
  for (let at = 0; at <= 10_000; at++) checked.add(sha256Hex(String(at)), file)
  assert.equal(checked.has(sha256Hex('0'), file), false)
  assert.equal(checked.has(sha256Hex('1'), file), true)
})
