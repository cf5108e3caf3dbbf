// Compares the attributes that a batch job at another site leaves with those of a direct run.
// group: recorder-sites

import { execFileSync } from 'node:child_process'
import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import {
  copiedBack,
  gridnode,
  home,
  newPlace,
  openSites,
  read,
  remotePlace,
  sbatch,
} from './two-sites.ts'

const t = suite('the effects of a task at another site')
t.before(openSites)

/** `acl KIND GROUP OTHERS PATH` also gives the user 4242 all permissions. */
const functions = `acl() { python3 -c '
import os, struct, sys
_, kind, group, others, path = sys.argv
entries = [(1, 7, -1), (2, 7, 4242), (4, 0, -1), (16, int(group), -1), (32, int(others), -1)]
value = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *one) for one in entries)
os.setxattr(path, "system.posix_acl_" + kind, value)' "$@"; }`

/** Prints the attributes of all entries, and the year of a time that is not recent. */
const describe = `
import os, time
for top, directories, files in sorted(os.walk(".")):
  for path in [top] + [os.path.join(top, one) for one in sorted(files)]:
    status = os.lstat(path)
    names = sorted(os.listxattr(path, follow_symlinks=False))
    year = time.gmtime(status.st_mtime).tm_year if status.st_mtime < 1.75e9 else "now"
    size = "" if path == top else status.st_size
    print(path, oct(status.st_mode), status.st_gid, size, year, [(one, os.getxattr(path, one).hex()) for one in names])`

const bash = (cwd: string, script: string): string =>
  execFileSync('bash', ['-ec', `${functions}\n${script}`], { cwd, encoding: 'utf8' })

async function runBoth(setup: string, script: string) {
  const [direct, here] = [newPlace(), remotePlace()]
  for (const { directory } of [direct, here]) {
    writeFileSync(join(directory, 'job.sh'), `#!/bin/bash\nset -e\n${script}\n`)
    bash(directory, setup)
  }
  bash(direct.directory, 'bash job.sh >log')
  const row = await copiedBack(sbatch(here, '-olog', 'job.sh'))
  const [expected, found] = [direct, here].map(({ directory: cwd }) =>
    execFileSync('python3', ['-c', describe], { cwd, encoding: 'utf8' }).split('\n'),
  )
  return { row, expected: expected!, found: found!, log: read(here, 'log') }
}

async function assertSame(setup: string, script: string): Promise<string[]> {
  const { row, expected, found, log } = await runBoth(setup, script)
  assert.equal(row.state, 'done', `${row.note} ${log}`)
  assert.equal(found, expected)
  return found
}

/** The job cannot run at its home, so it fails instead of returning. */
async function assertUnapplied(setup: string, script: string, ...texts: string[]) {
  const { row, log } = await runBoth(setup, script)
  assert.equal(row.state, 'failed', log)
  for (const text of [...texts, 'exit code 79']) assert.match(log, text)
}

const creations = `echo x >new.csv; echo x >>new.log; mkdir -p a/b; touch a/b/new; mkdir empty
  mkdir -m 700 private; mkdir -m 777 open; mkdir -m 755 public; cp tool copy
  mktemp XXXXXX >name; mv "$(cat name)" secret; rm name
  mkdir stage; touch stage/plain stage/closed; chmod 600 stage/closed; mv stage final
  seq 9 >packed; gzip packed; echo true >run; chmod +x run; cp new.csv twin; sed -i s/x/y/ twin
  rm old; echo new >old; (umask 077; touch masked)
  python3 -c 'import os; os.fchmod(os.open("all", os.O_CREAT), 0o666); os.mkdir("asked", 0o710)'
  python3 -c 'import os; open("any", "w"); os.chmod("any", 0o777)'`
const inputs = 'echo old >old; chmod 600 old; echo true >tool; chmod 755 tool'

t('[HOST-21] new entries get the mode of a direct run, with or without a default ACL', async () => {
  const plain = await assertSame(inputs, creations)
  assert.match(plain.join('\n'), './masked 0o100600')
  const shared = await assertSame(
    `${inputs}; mkdir plain; acl default 7 0 .`,
    `${creations}; touch plain/new`,
  )
  assert.match(shared.join('\n'), './new.csv 0o100660')
})

t('[HOST-21] an ACL that a direct run may have carried along is not guessed', async () => {
  await assertUnapplied(
    'mkdir project; acl default 7 0 project; echo a >table; acl access 6 0 table; echo a >moved; acl access 6 0 moved',
    `sed -i s/a/b/ table; echo 1 >part; mv part project/whole; mv moved other; echo b >>other`,
    'of an input here: table',
    'another default ACL or group here: project/whole',
    'ACL or extended attributes: other',
  )
})

t('[HOST-21] a task sees the special bits and restricted modes of its inputs', async () => {
  const setup = 'mkdir -m 1777 drop; mkdir -m 555 ref; echo >tool; chmod 4755 tool; chmod g+s .'
  const script = `mkdir -p new/deep; chmod 750 new; stat -c '%n %a' drop ref tool new new/deep
    tar cf - drop ref tool | tar tvf - | cut -c -10`
  const { row, expected, found, log } = await runBoth(setup, script)
  assert.equal([row.state, found], ['done', expected], log)
  assert.equal(
    log,
    'drop 1777\nref 555\ntool 4755\nnew 2750\nnew/deep 2755\ndrwxrwxrwt\ndr-xr-xr-x\n-rwsr-xr-x\n',
  )
  await assertSame('chmod g+s .', 'mkdir -p new/deep; touch new/a; chmod g-s new; install -d empty')
  await assertUnapplied('chmod g+s .', 'mkdir new; chmod g-s new; >new/a', 'entries in it: new')
})

t('[HOST-10] a file that is rewritten in place keeps its attributes at any size', async () => {
  const setup = `head -c 17M /dev/zero >large; acl access 6 0 large; echo a >locked; chmod 444 locked
    python3 -c 'import os; [os.setxattr(one, "user.origin", b"lab") for one in ["large"]]'`
  const script = 'yes | head -c 20M >large; chmod u+w locked; echo b >locked'
  assert.match((await assertSame(setup, script)).join('\n'), 'user.origin')
})

t('[HOST-10] each operation leaves the time of a direct run on each type of entry', async () => {
  const names = 'kept touched dated backdated moved copied made'
  const setup = `mkdir in; for n in ${names}; do echo a >in/file.$n; mkdir in/dir.$n; ln -s none in/link.$n; done
    touch -h -d 2020-06-01 in/*`
  const script = `cd in; stat -c %Y *.kept >../seen; [ $(sort -u ../seen) -lt 1600000000 ]
    touch -h *.touched; touch -h -d 2024-06-01 *.dated; touch -h -d 2010-06-01 *.backdated
    mkdir sub; mv *.moved sub; cp -a *.copied sub
    rm -r *.made; echo a >file.made; mkdir dir.made; ln -s none link.made`
  const found = (await assertSame(setup, script)).join('\n')
  assert.match(found, './in/sub/link.moved 0o120777 0 4 2020')
})

t('[HOST-12] an attribute that cannot arrive makes the task fail', async () => {
  await assertUnapplied(
    'mkdir -m 1770 sticky public; mkdir -m 2770 shared; mkdir -m 550 closed; touch closed/a',
    'chmod o+w .; chmod 750 public; chmod g-s shared; cp -r closed b',
    'of an input here: b',
    'without seeing all of it: public, shared',
    'mode was not applied to /',
  )
  await assertUnapplied('mkdir -m 1770 sticky', 'cp -a sticky a', 'a special mode bit')
})

t('the output of a job has any size', async () => {
  const found = await assertSame('', 'yes $(seq 999) | head -c 70M; echo result')
  assert.match(found.join('\n'), ` ${70 * 2 ** 20 + 7} `)
})

t('[HOST-10] a file that is moved and changed keeps its inode', async () => {
  const here = remotePlace()
  const inodeOf = (name: string): number => statSync(join(here.directory, name)).ino
  bash(here.directory, 'echo old >table')
  const before = inodeOf('table')
  const row = await copiedBack(sbatch(here, '--wrap', 'mv table kept; echo new >>kept'))
  assert.equal([row.state, read(here, 'kept'), inodeOf('kept')], ['done', 'old\nnew\n', before])
})

t("[HOST-21] the job's own directory gets the mode of a direct run", async () => {
  const script = `[ $(stat -c %a .) = 2751 ]; chmod g+w . sub
    python3 -c 'import os; own = os.stat("."); assert own.st_mode & 0o777 == 0o771 and own.st_ino'`
  const found = await assertSame('chmod 2751 .; mkdir sub', script)
  assert.match(found[0]!, '. 0o42771')
  await assertSame('', 'cd "$(mktemp -d)"; echo a >new; cp -a . "$OLDPWD"')
})

t('[ARCHIVE-6] results get a time of expiry only once they are delivered', async () => {
  const here = remotePlace()
  writeFileSync(join(here.directory, '.gridnodeignore'), 'hidden\n')
  const { job } = await copiedBack(sbatch(here, '--wrap', 'echo a; echo b >hidden'))
  const expires = async (): Promise<boolean> =>
    'expiresEpochMs' in (await home().client.get<object>(`/v1/jobs/${job}`))
  gridnode(here, 'fetch', job, 'part', '--only', 'stdout')
  assert.equal(await expires(), false)
  gridnode(here, 'fetch', job, 'fetched')
  await eventually(expires)
})
