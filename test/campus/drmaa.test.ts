// Tests DRMAA clients in C and Python whose jobs run at other sites. The C program is linked with
// Grid Engine's own library, which provides the expected results.
// group: campus-jobs

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { jobsCampus } from './groups.ts'
import type { SharedCampus } from './shared.ts'

const t = suite('campus: DRMAA')
const together = overlapping(t, 2)
const runAt = (host: string): Record<string, string> => ({
  GRIDNODE_BATCH_OPTIONS: `--sites ${host}.example --walltime 2m --memory 200MiB`,
})
const gridEngineLibrary = '/usr/lib/gridengine-drmaa/lib'
let campus: SharedCampus
let login: string

t.before(async (ctx) => {
  campus = await jobsCampus()
  login = campus.newUser(ctx)
  for (const id of ['sge', 'embedded'] as const) {
    const user = campus.site(id).user(login)
    for (const name of ['drmaa-client.c', 'drmaa-client.py']) {
      user.write(name, readFileSync(join(import.meta.dirname, name), 'utf8'))
    }
    await user.run('gridnode compat --drmaa lib && gridnode compat --drmaa lib')
  }
})

together(
  "a C client gets the same results from gridnode's DRMAA library as from Grid Engine's library",
  async () => {
    const user = campus.site('sge').user(login)
    await user.run('cc -o client drmaa-client.c -ldrmaa')
    const results = await Promise.all(
      [gridEngineLibrary, `${user.home}/lib`].map((library, at) => {
        for (const task of [2, 4]) {
          user.write(`run${at}/in.${task}`, `input ${task}\n`)
          user.write(`run${at}/d.${task}/own`, `own ${task}\n`)
        }
        return user.run('ulimit -c 0; ../client && cat d.*/out.%j && ls -A . d.2 | grep -v ^core', {
          cwd: `run${at}`,
          env: { ...runAt('slurm'), LD_LIBRARY_PATH: library },
        })
      }),
    )
    const expected = [
      'kill -SEGV $$: SIGSEGV, reaped',
      'exit 139: exited 139, reaped',
      'exit 127: exited 127, reaped',
      'missing command: aborted, reaped',
      'bulk: exited 0, reaped',
      'bulk: exited 0, reaped',
      'input 2',
      'own 2',
      'input 4',
      'own 4',
      '.:',
      'd.2',
      'd.4',
      'in.2',
      'in.4',
      '',
      'd.2:',
      'out.%j',
      'own',
      '',
    ]
    assert.equal(
      results.map((text) => text.split('\n')),
      [expected, expected],
    )
    assert.match(await user.run('gridnode status --all --json'), 'slurm.example')
  },
)

together(
  "a job with the client's environment has the client's shell functions and the host's modules",
  async () => {
    await Promise.all(
      (
        [
          ['sge', 'slurm', '/apps'],
          ['embedded', 'sge', '/sw'],
        ] as const
      ).map(async ([home, host, software]) => {
        const user = campus.site(home).user(login)
        user.write('python/.gridnodeignore', '')
        const { code, out, err } = await user.attempt('python3 ../drmaa-client.py', {
          cwd: 'python',
          env: { ...runAt(host), OWN: 'own', DRMAA_LIBRARY_PATH: `${user.home}/lib/libdrmaa.so` },
        })
        assert.equal([host, code, out], [host, 0, 'False True SIGABRT False\n'], err)
        assert.equal(err.match(/^gridnode: .*/gm), null)
        assert.equal(user.read('python/out'), `${software}/seqtool/1.0/bin/seqtool own added\n`)
        assert.equal(user.read('python/plain.out'), `${software}/seqtool/1.0/bin/seqtool\n`)
      }),
    )
  },
)
