// Tests what libdrmaa.so reports when its helper process ends unexpectedly.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildLibrary, helperName, libraryName } from '../../../../cli/compat/drmaa/library.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('DRMAA library')

const client = `
import ctypes, sys
library, error, state = ctypes.CDLL(sys.argv[1]), ctypes.create_string_buffer(256), ctypes.c_int()
assert library.drmaa_init(None, error, ctypes.c_size_t(256)) == 0, error.value
for _ in range(2):
    code = library.drmaa_job_ps(b"1", ctypes.byref(state), error, ctypes.c_size_t(256))
    print(code, error.value.decode())
`

t('after the helper process dies, every call reports its exit status or signal', (ctx) => {
  const directory = ctx.tmp()
  buildLibrary(directory)
  const reportAfter = (end: string): string => {
    const helper = `#!/bin/sh\nread -r hello\nprintf '0\\ta.example\\n'\nread -r request\n${end}\n`
    writeFileSync(join(directory, helperName), helper, { mode: 0o755 })
    const args = ['-c', client, join(directory, libraryName)]
    const { stdout, stderr } = spawnSync('python3', args, { encoding: 'utf8', timeout: 60_000 })
    return stdout + stderr
  }
  assert.equal(reportAfter('exit 3'), '2 gridnode-drmaa exited with status 3\n'.repeat(2))
  assert.equal(reportAfter('kill -KILL $$'), '2 gridnode-drmaa was killed by signal 9\n'.repeat(2))
})
