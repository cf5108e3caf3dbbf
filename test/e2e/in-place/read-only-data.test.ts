// Tests large read-only inputs between two embedded sites: shared files, data sets and size limits.
// group: in-place-sites

import { readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { attempt, run, type Place } from '../batch-place.ts'
import { program, setKey } from '../site.ts'
import {
  computed,
  copiedBack,
  ended,
  gridnode,
  newPlace,
  occupy,
  openSites,
  ownHome,
  put,
  read,
  remotePlace,
  sbatch,
  sites,
} from './two-sites.ts'

const t = suite('read-only data')
t.before(openSites)

function shared(name: string): string {
  const path = join(ownHome(), name)
  writeFileSync(put(`${path}/sub/large`, ''), randomBytes(20 * 2 ** 20))
  put(`${path}/small`, 'small')
  put(`${path}/empty`, '')
  put(`${path}/back\\slash`, 'packed')
  symlinkSync('sub/large', `${path}/link`)
  return path
}

async function outputOf(here: Place, script: string): Promise<string> {
  put(join(here.directory, 'job.sh'), `#!/bin/bash\n${script}\n`)
  const row = await copiedBack(sbatch(here, '-o', 'out', 'job.sh'))
  assert.equal(row.state, 'done', read(here, 'out'))
  return read(here, 'out')
}

/** Returns the files of the host with at least this size, of which some may vanish meanwhile. */
function hostFiles(sizeBytes: number): string[] {
  const argv = ['find', sites()[1]!.directory, '-type', 'f', '-size', `+${sizeBytes - 1}c`]
  return attempt(newPlace(), argv).out.split('\n').filter(Boolean)
}

function largeInodes(): Set<number> {
  return new Set(
    hostFiles(4 * 2 ** 20).flatMap((path) => statSync(path, { throwIfNoEntry: false })?.ino ?? []),
  )
}

function configure(at: number, set: Readonly<Record<string, string>>): void {
  const { directory } = sites()[at]!
  for (const [key, value] of Object.entries(set))
    setKey(join(directory, 'gridnode.toml'), key, value)
  gridnode(newPlace({}, { GRIDNODE_DIR: directory }), 'reload')
}

for (const [name, smallFiles] of [
  ['few', 3],
  ['many', 1_100],
] as const) {
  t(`[ROOT-7] a large file beside ${name} small ones is stored once`, async () => {
    const [here, path, before] = [remotePlace(), shared(name), largeInodes()]
    for (let at = 0; at < smallFiles; at++) put(`${path}/more/${at}`, String(at))
    const list = `cd ${path}; export LC_ALL=C; find . -printf '%p %y %l %Ts\\n' | sort; cksum link s*l b* more/*`
    const compare = async (where: Place): Promise<void> => {
      const seen = await outputOf(
        where,
        `#GRID --share ${path},readonly\n${list}; findmnt -no OPTIONS -T small | grep -q ^ro`,
      )
      assert.equal(seen, run(here, ['bash', '-c', list]))
      assert.equal([...largeInodes()].filter((one) => !before.has(one)).length, 1)
    }
    await compare(here)
    put(`${path}/more/new`, 'new')
    rmSync(`${path}/more/0`)
    await compare({
      ...here,
      env: { ...here.env, GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' },
    })
  })
}

t(
  '[HOST-22] copies and archives of read-only data have the modes and times of the home',
  async () => {
    const [here, path] = [remotePlace(), shared('private')]
    const use = `cd ${path}; export LC_ALL=C; find . -printf '%p %m %T@ %C@\\n' | sort; cd - >/dev/null
    rm -rf copy; mkdir copy; cp ${path}/small ${path}/sub/large copy; stat -c '%n %a' copy/*
    tar cC ${path} . | tar tv --full-time | awk '{ print $6, $1, $4, $5 }' | sort; rm -r copy`
    for (const change of [
      'chmod 600 small; chmod 440 sub/large; chmod 2750 sub; chmod 664 empty',
      'touch sub/gone; rm sub/gone; chmod 660 sub/large',
    ]) {
      run(here, ['sh', '-ec', `cd ${path}; ${change}`])
      const seen = await outputOf(here, `#GRID --share ${path},readonly\n${use}`)
      assert.equal(seen, run(here, ['bash', '-c', use]))
    }
  },
)

t('[ROOT-7] a single file is a layer too', async () => {
  const [here, path] = [remotePlace(), `${shared('single')}/sub/large`]
  const seen = await outputOf(here, `#GRID --share ${path},readonly\ncksum ${path}`)
  assert.equal(seen, run(here, ['cksum', path]))
})

t('[ROOT-7] [STAGE-12] a run whose layer loses a file is repeated', async () => {
  const [here, path] = [remotePlace(), shared('cleaned')]
  const sizeBytes = 21 * 2 ** 20
  put(`${path}/victim`, 'kept', sizeBytes)
  const wait = `echo waiting >started; until [ -e proceed ]; do sleep 0.1; done`
  const output = outputOf(
    here,
    `#GRID --share ${path},readonly\n${wait}; head -c4 ${path}/victim; true`,
  )
  for (const isCleaned of [true, false]) {
    const started = () => hostFiles(1).find((one) => one.endsWith('/started'))
    await eventually(() => started() !== undefined)
    const marker = started()!
    if (isCleaned) for (const one of hostFiles(sizeBytes)) rmSync(one)
    rmSync(marker)
    put(join(dirname(marker), 'proceed'), '')
  }
  assert.equal(await output, 'kept')
})

t("[ROOT-8] a job reads the host's data set at the path of the home", async (ctx) => {
  const [here, own, other] = [remotePlace(), join(ownHome(), 'db/blast'), ctx.tmp()]
  put(`${own}/nt`, 'home')
  put(`${own}/extra`, 'extra')
  put(`${other}/nt`, 'host')
  const key = 'dataset.blast'
  configure(0, {
    [`${key}.path`]: `"${own}"`,
    [`${key}.version`]: '"2"',
    [`${key}.mirrored`]: 'true',
  })
  configure(1, { [`${key}.path`]: `"${other}"`, [`${key}.version`]: '"1"' })
  await eventually(() => gridnode(here, 'offers', 'b.example').includes('blast'))
  assert.equal(await outputOf(here, `cat ${own}/nt`), 'home')

  configure(1, { [`${key}.version`]: '"2"' })
  put(`${own}/nt`, 'home', 2 ** 40)
  const quote = () => attempt(here, [program, 'quote', '--sites=remote', 'job.sh'])
  await eventually(() =>
    quote().out.includes(`${own}: the job reads the data set blast 2 at b.example`),
  )
  const head = `head -c4 ${own}/nt`
  assert.equal(await outputOf(here, head), 'host')
  assert.equal(await outputOf(here, `#GRID --share ${dirname(own)},readonly\n${head}`), 'host')
  gridnode(here, 'submit', '--sites=remote', '--wait', '--', 'grep', 'host', `${own}/nt`)

  const unnamed = `head -c4 ${computed(`${own}/nt`)}`
  for (const state of ['failed', 'done'])
    assert.equal((await copiedBack(sbatch(here, '-o', 'out', '--wrap', unnamed))).state, state)
  assert.equal(read(here, 'out'), 'host')

  for (const miss of [`cat ${computed(`${own}/extra`)}`, `touch ${computed(`${own}/new`)}`]) {
    const [release, place] = [await occupy(ctx, 2), newPlace()]
    const id = sbatch(place, '-o', 'out', '--wrap', `${head}; ${miss}; true`)
    await eventually(() => /needed \S+extra|could not write/.test(gridnode(place, 'status', id)))
    await release()
    await ended(id)
    assert.match(read(place, 'out'), /^home/m)
  }
  assert.equal(readdirSync(other), ['nt'])

  configure(1, { [`${key}.homes`]: '["b.example"]' })
  assert.match(quote().err, 'data set blast is restricted to other sites')
})

t('no command reads a file that no site can take', async (ctx) => {
  const host = sites()[1]!
  await host.stop()
  host.configure(ctx, { 'staging.spool_max': '"1GiB"', 'data.cache_max': '"1GiB"' })
  await host.start()
  const [here, local] = [remotePlace(), newPlace()]
  await outputOf(here, 'true')
  const path = put(join(ownHome(), 'huge/sparse'), '', 3 * 2 ** 30)
  const { atimeMs } = statSync(path)
  await occupy(ctx, 2)
  const { err, out } = attempt(local, ['sbatch', '--parsable', '--wrap', `wc ${path}`])
  run(local, ['scancel', out.trim()])
  assert.match(err, 'the job runs at this site: no other site can take')
  assert.equal(statSync(path).atimeMs, atimeMs)
  const queued = attempt(here, ['sbatch', '--parsable', '--wrap', `wc ${path}`])
  run(here, ['scancel', queued.out.trim()])
  assert.match(queued.err, /no site can take the job with its 3(\.0+)? GiB .* wait for space/)
})
