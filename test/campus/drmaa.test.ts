// Tests DRMAA clients in C and Python whose jobs run at other sites. The C program is linked with
// Grid Engine's own library, which provides the expected results.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('campus: DRMAA')
const runAt = (host: string): Record<string, string> => ({
  GRIDNODE_BATCH_OPTIONS: `--sites ${host}.example --walltime 2m --memory 200MiB`,
})
const gridEngineLibrary = '/usr/lib/gridengine-drmaa/lib'
let campus: Campus

t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { sge: {}, embedded: {}, slurm: { rhel8: true } } })
  for (const site of campus.sites) {
    const ada = site.user('ada')
    for (const name of ['drmaa-client.c', 'drmaa-client.py']) {
      ada.write(name, readFileSync(join(import.meta.dirname, name), 'utf8'))
    }
    await ada.run('gridnode compat --drmaa lib && gridnode compat --drmaa lib')
  }
})

t(
  "a C client gets the same results from gridnode's DRMAA library as from Grid Engine's library",
  async () => {
    const ada = campus.site('sge').user('ada')
    await ada.run('cc -o client drmaa-client.c -ldrmaa')
    const results = await Promise.all(
      [gridEngineLibrary, `${ada.home}/lib`].map((library, at) => {
        for (const task of [2, 4]) {
          ada.write(`run${at}/in.${task}`, `input ${task}\n`)
          ada.write(`run${at}/d.${task}/own`, `own ${task}\n`)
        }
        return ada.run('ulimit -c 0; ../client && cat d.*/out.%j && ls -A . d.2 | grep -v ^core', {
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
    assert.match(await ada.run('gridnode status --all --json'), 'slurm.example')
  },
)

t(
  "a job with the client's environment has the client's shell functions and the host's modules",
  async () => {
    await Promise.all(
      (
        [
          ['sge', 'slurm', '/apps'],
          ['slurm', 'embedded', '/opt/software'],
          ['embedded', 'sge', '/sw'],
        ] as const
      ).map(async ([home, host, software]) => {
        const ada = campus.site(home).user('ada')
        ada.write('python/.gridnodeignore', '')
        const { code, out, err } = await ada.attempt('python3 ../drmaa-client.py', {
          cwd: 'python',
          env: { ...runAt(host), OWN: 'own', DRMAA_LIBRARY_PATH: `${ada.home}/lib/libdrmaa.so` },
        })
        assert.equal([host, code, out], [host, 0, 'False True SIGABRT False\n'], err)
        assert.equal(err.match(/^gridnode: .*/gm), null)
        assert.equal(ada.read('python/out'), `${software}/seqtool/1.0/bin/seqtool own added\n`)
        assert.equal(ada.read('python/plain.out'), `${software}/seqtool/1.0/bin/seqtool\n`)
      }),
    )
  },
)
