// The files of a job at a site with other file systems: their times and links, what is returned by
// default, and what the owner is told about files that are not.
// whole check only
// takes 60 s

import { lstatSync, readlinkSync, statSync } from 'node:fs'
import type { PeerRow } from '../../node/http/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('campus: files')
let campus: Campus
t.before(async (ctx) => {
  const set = { 'staging.spool_max': '"200MiB"' }
  campus = await openCampus(ctx, { sites: { sge: { set }, slurm: {}, embedded: { set } } })
})

/** A directory of ada at the Slurm site, whose batch jobs run at another site. */
function project(name: string, host: 'embedded' | 'sge' = 'embedded') {
  const ada = campus.site('slurm').user('ada')
  ada.write(`${name}/README`, 'a project\n')
  const options = { cwd: name, compat: 'slurm', host: campus.site(host) } as const
  return {
    ada,
    run: (script: string) => ada.run(script, options),
    attempt: (script: string) => ada.attempt(script, options),
    write: (path: string, text: string) => ada.write(`${name}/${path}`, text),
    read: (path: string) => ada.read(`${name}/${path}`),
    path: (path: string) => ada.path(`${name}/${path}`),
  }
}

t('make rebuilds after an edit, and results keep their order and their stamps', async () => {
  const work = project('times', 'sge')
  work.write('Makefile', 'result: params\n\tcp params result\n')
  await work.run('echo old >result; touch -d "1 hour ago" result stamp; echo new >params')
  await work.run(`sbatch -W -t 1 -o out --wrap 'make -s; cat result; touch stamp
    for name in c a b; do echo $name >$name.ckpt; sleep 0.05; done'`)
  assert.equal(work.read('out'), 'new\n')
  assert.equal(
    await work.run('ls -t *.ckpt; make -q && echo current'),
    'b.ckpt\na.ckpt\nc.ckpt\ncurrent\n',
  )
  assert.ok(statSync(work.path('stamp')).mtimeMs > statSync(work.path('params')).mtimeMs)
})

t('submit --in and fetch keep times too, also those from the future', async () => {
  const work = project('submit-times')
  await work.run('touch -d "1 day" z; touch -d "2 days" a; touch -d 2020-01-01 m')
  await work.run(`gridnode submit --sites embedded.example --in . --out '*.txt' --fetch got -- \\
    sh -c 'ls -t a m z >z.txt; sleep 0.05; find . -newer z.txt -type f ! -name a.txt \\
    ! -path "./.gridnode/*" >a.txt'`)
  assert.equal([work.read('got/z.txt'), work.read('got/a.txt')], ['a\nz\nm\n', ''])
  assert.equal(await work.run('cd got; ls -t *.txt'), 'a.txt\nz.txt\n')
})

t('[BULK-1] [BULK-3] large files are striped, within a limit that was reloaded', async () => {
  const work = project('large')
  const admin = campus.site('slurm').user('gridnode')
  const configure = (edit: string) =>
    admin.run(`sed -i '${edit}' /srv/gridnode/gridnode.toml && gridnode reload`)
  await configure('/^\\[network\\]/a bandwidth = "16MiB"')
  await work.run(`head -c 20M /dev/urandom >in
    gridnode submit --sites sge.example --in in --out out --fetch got -- sh -c 'tr a b <in >out'
    tr a b <in | cmp - got/out`)
  await configure('/^bandwidth/d')
  const peers = JSON.parse(await work.run('gridnode peers --json')) as PeerRow[]
  const { sent, received } = peers.find(({ site }) => site === 'sge.example')!
  for (const transfer of [sent, received]) {
    assert.equal(transfer?.transport, 'striped')
    assert.ok(transfer!.bytesPerSecond < 18 * 2 ** 20, `${transfer!.bytesPerSecond} bytes/s`)
  }
  assert.match(await work.run('gridnode peers'), /sge.example: last sent at .*iB\/s, striped over/)
})

t('a venv works, and links inside the directory stay links in both directions', async () => {
  const work = project('links')
  await work.run('python3 -m venv --without-pip .venv; mkdir run1; ln -s run1 current')
  const { code, err } = await work.attempt(`sbatch -W -t 1 -o out --wrap '. .venv/bin/activate
    python -c "import sys; print(sys.prefix)"; echo 1 >current/a; cat run1/a
    ln -s "$PWD/run1/a" latest'`)
  assert.equal([code, err], [0, ''])
  assert.equal(work.read('out'), `${work.ada.home}/links/.venv\n1\n`)
  assert.equal([work.read('run1/a'), readlinkSync(work.path('latest'))], ['1\n', 'run1/a'])
  assert.ok(lstatSync(work.path('current')).isSymbolicLink())
})

t('results for a link to scratch arrive beside the link, and that is said', async () => {
  const work = project('linked')
  await work.run('mkdir -p $SCRATCH/r; ln -s $SCRATCH/r results')
  const { err } = await work.attempt("sbatch -W -t 1 --wrap 'echo 1 >results/r1.txt'")
  assert.equal(await work.run('cat results.gridnode-*/r1.txt; ls $SCRATCH/r'), '1\n')
  assert.match(err, /results is not sent: it is a link to \S+, outside /)
  assert.match(err, /symbolic link \S+results; they are stored in \S+results\.gridnode-/)
})

t('every file that is not copied back is named, also without a waiting command', async () => {
  const work = project('dropped')
  work.write('.gridnodeignore', 'checkpoints/\n')
  const id = (
    await work.run(`sbatch --parsable -t 1 -o out --wrap 'echo 1 >"a\\b"; echo 1 >stdout
    ln -s /etc/hostname h; mkdir checkpoints; echo 1 >checkpoints/last.pt'`)
  ).trim()
  const expected = [
    'a\\b was not returned: its name has a backslash',
    'h was not returned: it is a symbolic link',
    'stdout was not returned: its name is reserved',
    'not copied back because of .gridnodeignore: checkpoints/last.pt',
  ]
  await eventually(() => work.ada.exists('dropped/out') && work.read('out').includes(expected[3]!))
  const { err } = await work.attempt(`sacct -j ${id}`)
  for (const text of expected) for (const told of [work.read('out'), err]) assert.match(told, text)
  assert.equal((await work.attempt(`sacct -j ${id}`)).err, '')
  const job = BigInt(id).toString(16).padStart(12, '0')
  assert.match(await work.run(`gridnode status ${job}`), /warning: h was not returned/)
})

t('paths that do not travel are named at submission', async () => {
  const work = project('warned')
  await work.run(
    'mkdir -p ~/miniconda3/conda-meta ~/miniconda3/etc; touch $SCRATCH/ref.fa ' +
      '~/miniconda3/etc/conda.sh',
  )
  work.write('helper.py', `open("${work.ada.scratch}/ref.fa")\n`)
  work.write(
    'job.sh',
    [
      '#!/bin/bash',
      '#SBATCH -H -t 1',
      'mkdir ../out',
      'cp a $SCRATCH/',
      `source ${work.ada.home}/miniconda3/etc/conda.sh`,
      'python3 helper.py',
      'cd ~/warned',
      'cd build; cmake ..; ls /usr/bin /tmp/x $TMPDIR',
      '',
    ].join('\n'),
  )
  const { err } = await work.attempt('scancel $(sbatch --parsable job.sh)')
  assert.equal(
    err
      .split('\n')
      .filter(Boolean)
      .map((line) => line.split(' is ')[0]),
    [
      'line 3: ../out',
      'line 4: $SCRATCH',
      `line 5: ${work.ada.home}/miniconda3/etc/conda.sh`,
      'line 7: $HOME (~)',
      `helper.py, line 1: ${work.ada.scratch}/ref.fa`,
    ].map((text) => `gridnode: warning: ${text}`),
  )
  assert.match(err, /is installed at this site.*--require.*--place home/)
})

t('a script with directives returns its new and changed files by default', async () => {
  const work = project('default', 'sge')
  work.write('data/same', '1\n')
  work.write('data/changed', '1\n')
  work.write('job.sh', '#!/bin/sh\n#SBATCH -t 1 -o log\necho 2 >data/changed; echo 3 >gc.csv\n')
  await work.run('gridnode submit --sites sge.example --in data --fetch got job.sh')
  assert.equal(await work.run('cd got; find . -type f | sort'), './data/changed\n./gc.csv\n./log\n')
  const wrong = await work.attempt(
    'gridnode submit --sites sge.example --in data -o gc.txt -w job.sh',
  )
  assert.equal(wrong.code, 1)
  assert.match(wrong.err, /gc\.csv was not returned: no --out pattern matches it/)
})

for (const host of ['embedded', 'sge'] as const) {
  t(`results beyond the limit fail once, with size, limit and logs: ${host}`, async () => {
    const work = project(`large-${host}`)
    assert.match(await work.run(`gridnode offers ${host}.example`), /results +at most 100 MiB/)
    const { code, out, err } = await work.attempt(`gridnode submit --sites ${host}.example -q \\
      --out '*.dat' --fetch got -- sh -c 'echo hello; echo 1 >small.dat; truncate -s 11G big.dat'`)
    assert.equal(code, 1)
    const told = err.replaceAll(/\s+/g, ' ')
    assert.match(told, "results of 11 GiB exceed the host's limit of 100 MiB")
    assert.equal([work.read('got/stdout'), work.read('got/small.dat')], ['hello\n', '1\n'])
    const job = JSON.parse(await work.run(`gridnode status --json ${out.trim()}`))
    assert.equal(
      [job.taskRows[0].reason, job.contracts.length, job.contracts[0].tasks],
      ['results_too_large', 1, 1],
    )
  })
}
