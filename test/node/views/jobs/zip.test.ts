// Zip archives of results, read by Python's zipfile.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { zipBytes, zipSize, type ZipEntry } from '../../../../node/views/jobs/zip.ts'
import { archiveName } from '../../../../protocol/api/archive-name.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('zip archives of results')

const reader = `
import json, sys, zipfile
archive = zipfile.ZipFile(sys.argv[1])
print(json.dumps([[one.filename, archive.read(one).decode(), one.external_attr >> 16]
                  for one in archive.infolist()]))`

const entry = (path: string, sizeBytes: number): ZipEntry => ({
  path,
  sizeBytes,
  executable: path.endsWith('run'),
  modifiedEpochMs: sizeBytes * 1e12,
})

t(
  'entries keep their names, contents and modes, and the predicted zip size is exact',
  async (ctx) => {
    const expected = [
      ['job/gr\u00f6\u00dfe & \u{1f9ec}.txt', 'a\0b', 0o100644],
      ['job/-run', '#!/bin/sh\n', 0o100755],
      ['job/none', '', 0o100644],
      ...Array.from({ length: 600 }, (_, index) => [`job/${index}/`, '', 0o40755] as const),
    ] as const
    const entries = expected.map(([path, text]) => ({ ...entry(path, text.length), text }))
    const pieces = zipBytes(entries, async function* ({ text }) {
      for (const character of text) yield Buffer.from(character)
    })
    const bytes = await buffer(pieces)
    assert.equal(bytes.length, zipSize(entries))
    const path = join(ctx.tmp(), 'job.zip')
    writeFileSync(path, bytes)
    const ran = spawnSync('python3', ['-c', reader, path], { encoding: 'utf8' })
    assert.equal(ran.stderr, '')
    assert.equal(JSON.parse(ran.stdout), expected)
  },
)

t('a file of 4 GiB switches its entry and all later ones to ZIP64', async () => {
  const entries = [entry('large', 2 ** 32), entry('after', 1)]
  // The writer trusts the stated sizes, so the test omits the contents.
  const bytes = await buffer(zipBytes(entries, async function* () {}))
  const omitted = 2 ** 32 + 1
  assert.equal(bytes.length + omitted, zipSize(entries))
  const positionAt = (at: number): number => Number(bytes.readBigUInt64LE(at))
  const zip64End = bytes.indexOf('PK\x06\x06')
  assert.equal(positionAt(bytes.indexOf('PK\x06\x07') + 8), zip64End + omitted)
  assert.equal(positionAt(zip64End + 48), bytes.indexOf('PK\x01\x02') + omitted)
  assert.equal(positionAt(zip64End - 8), bytes.lastIndexOf('PK\x03\x04') + 2 ** 32)
})

t('an aborted download closes the file that is being read', async () => {
  let isOpen = false
  const pieces = zipBytes([entry('a', 2)], async function* () {
    try {
      isOpen = true
      yield* [Buffer.from('a'), Buffer.from('b')]
    } finally {
      isOpen = false
    }
  })
  await pieces.next()
  await pieces.next()
  assert.ok(isOpen)
  await pieces.return()
  assert.ok(!isOpen)
})

t("a job's name becomes a safe file name", () => {
  const names = ['plot.R', '../../etc/x', 'C:\\a b?', 'gr\u00f6\u00dfe', '..', 'NUL.txt', '-rf.']
  assert.equal(
    names.map((name) => archiveName({ id: '3f2a', name })),
    ['plot.R', 'etc_x', 'C_a_b', 'gr\u00f6\u00dfe', '3f2a', '3f2a', 'rf'],
  )
})
