// Tests `.gridnodeignore` against the real `git check-ignore`, its deviations from Git, and
// the lines that are refused.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { messageOf } from '../../../../cli/base/failure.ts'
import { readIgnored } from '../../../../cli/submit/share/ignore-file.ts'
import { mistakeIn } from '../../../../cli/submit/share/ignore-lint.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { seed } from '../../../seed.ts'
import { seededRandom } from '../../../sim/random.ts'
import { openUncheckedRig, put, sent } from './submit-rig.ts'

const t = suite('.gridnodeignore')

function rootWith(ctx: Context, content: string | Buffer): string {
  const root = ctx.tmp()
  writeFileSync(join(root, '.gridnodeignore'), content)
  return root
}

function refusalOf(root: string): string {
  try {
    readIgnored(root)('file')
    return 'accepted'
  } catch (error) {
    return messageOf(error).replaceAll(`${root}/.gridnodeignore`, 'FILE')
  }
}

t('ignores the same paths as git, also with ignore files in subdirectories', (ctx) => {
  const random = seededRandom(seed, 'ignore files')
  const pieces = [
    'a',
    'b',
    'a',
    'b',
    'A',
    '*',
    '*',
    '**',
    '/',
    '/',
    '/',
    '?',
    '[ab]',
    '[!a]',
    '[^b]',
    '[a-c]',
    '[[:digit:]]',
    '[]a]',
    '\\*',
    '\\ ',
    '\\!',
    '\\#',
    '.',
    '+',
    '(',
    ')',
    '$',
  ]
  const directories = ['', 'a/', 'a/b/', 'a/b/a/', 'b/', 'b/a/', 'b*/', 'bb/']
  const names = ['ab', 'A', '1', 'a b', 'b ', '*', '!a', '#a', 'a+', '(a)', '.a', 'a.b']
  const paths = directories.flatMap((at) => [at, ...names.map((name) => at + name)]).slice(1)
  const root = ctx.tmp()
  const git = (input: string, ...args: string[]): string =>
    spawnSync('git', args, {
      cwd: root,
      input,
      encoding: 'utf8',
      env: { PATH: process.env['PATH'], HOME: root },
    }).stdout
  git('', 'init', '-q')
  for (const path of paths) {
    mkdirSync(join(root, path.endsWith('/') ? path : dirname(path)), { recursive: true })
    if (!path.endsWith('/')) writeFileSync(join(root, path), '')
  }
  const line = (): string =>
    (random.bernoulli(300) ? '!' : '') +
    Array.from({ length: random.between(1, 4) }, () => random.pick(pieces)).join('')
  const bare = (path: string): string => path.replace(/\/$/, '')
  let ignored = 0
  for (let round = 0; round < 200; round++) {
    const files = ['', 'a', 'b*'].map((at) => {
      const lines = Array.from({ length: random.int(5) }, line)
        // Git reads `a**/b` as `a` followed by `**/b`, contrary to gitignore(5).
        .filter((one) => !mistakeIn(one, join(root, at)) && !/[^/!]\*\*/.test(one))
      for (const name of ['.gitignore', '.gridnodeignore']) {
        writeFileSync(join(root, at, name), lines.join('\n'))
      }
      return lines
    })
    const expected = git(paths.map(bare).join('\0'), 'check-ignore', '-z', '--stdin')
      .split('\0')
      .slice(0, -1)
    const ignores = readIgnored(root)
    const got = paths.filter((path) => ignores(bare(path), path.endsWith('/'))).map(bare)
    assert.equal({ files, paths: got }, { files, paths: expected })
    ignored += expected.length
  }
  assert.ok(ignored > 1_000)
})

t('also ignores some paths that Git does not', (ctx) => {
  const text =
    '\ufeffsecret.env\r\n' + '  *.pem\t\r\n\t/big \n  # a note\nrun[1].log\nmy data\nx/y\nlogs/'
  const ignores = readIgnored(rootWith(ctx, text))
  const kept = [
    'secret.env',
    'd/secret.env',
    'd/.a.pem',
    'big/x',
    'run[1].log',
    'my data/x',
    'x/y',
    'd/logs/1',
  ]
  assert.equal(
    kept.filter((path) => !ignores(path, false)),
    [],
  )
  const others = ['d/big', 'd/x/y', '# a note', 'Secret.env', '...']
  assert.equal(
    others.filter((path) => ignores(path)),
    [],
  )
})

t('reads lines that end with CR alone, and comments in Latin-1', (ctx) => {
  const ignores = readIgnored(rootWith(ctx, Buffer.from('# für\ra\rIcon[\r]\rb\r', 'latin1')))
  assert.equal(
    ['a', 'b', 'c'].map((path) => ignores(path)),
    [true, true, false],
  )
})

t('rejects likely mistakes, and reports the line and the fix', (ctx) => {
  const cases = [
    ['*.{pem,key}', "one pattern per line ('*.pem', '*.key')"],
    ['run{1..3}', 'braces are not expanded'],
    ['secret.env  # keys', "a comment must be on its own line; write 'secret.env'"],
    ['"my data"', "write 'my data'"],
    ["raw/'my data'/", "write 'raw/my data/'"],
    ['./secret.env', "write '/secret.env'"],
    ['!./keep/', "write '!/keep/'"],
    ['a//b', "write 'a/b'"],
    ['../secret.env', "cannot contain '..'"],
    ['~/project/secret.env', 'not expanded'],
    ['$HOME/secret.env', 'not expanded'],
    ['keys\\id_rsa', "write 'keys/id_rsa'"],
    ['keys\\', "write 'keys/'"],
    ['*.pem *.key', 'one pattern per line'],
    ['*.pem,*.key', 'one pattern per line'],
    ['*.py[cod', 'unclosed ['],
    ['a[]', 'unclosed ['],
    ['[[:number:]]*', '[:number:] is not a character class'],
    ['! keep', "write '!keep'"],
    ['/', 'contains no path'],
    ['secret\u200b.env', 'U+200B'],
  ] as const
  for (const [line, fix] of cases) {
    const refusal = refusalOf(rootWith(ctx, `# first\n\n${line}\n`))
    assert.ok(refusal.startsWith('FILE, line 3: ') && refusal.includes(fix), `${line}: ${refusal}`)
  }
  const root = ctx.tmp()
  mkdirSync(join(root, 'keys'))
  writeFileSync(join(root, '.gridnodeignore'), `${root}/secret.env\nkeys\\*.pem\n`)
  assert.match(refusalOf(root), /line 1: .*write '\/secret.env'\n.*line 2: .*write 'keys\/\*.pem'$/)
})

t('accepts the escapes that its error messages suggest, and common .gitignore lines', (ctx) => {
  const names = {
    'a\\{1,2}': 'a{1,2}',
    'take \\#1': 'take #1',
    '\\"q"': '"q"',
    '\\[x': '[x',
    'b\\ ': 'b ',
    '$RECYCLE.BIN/': '$RECYCLE.BIN/f',
    '*$py.class': 'a$py.class',
    '~$*': '~$a',
    '*,v': 'a,v',
    '\\#*\\#': '#a#',
    '{arch}': '{arch}',
    "ada's": "ada's",
    'Copy of *.txt': 'Copy of a.txt',
  }
  for (const [line, path] of Object.entries(names)) {
    assert.ok(readIgnored(rootWith(ctx, line))(path, false), line)
  }
})

t('rejects a file that cannot be read as text', (ctx) => {
  assert.match(refusalOf(rootWith(ctx, Buffer.from('\ufeffa\n', 'utf16le'))), 'save it as UTF-8')
  assert.match(refusalOf(rootWith(ctx, Buffer.from('für\n', 'latin1'))), /line 1: .*not valid UTF/)
  assert.match(refusalOf(rootWith(ctx, 'a\n'.repeat(200_000))), 'at most 256')
  assert.match(refusalOf(rootWith(ctx, './a\n'.repeat(30))), /line 10: .*\nand 20 more lines$/)
  const root = ctx.tmp()
  symlinkSync('gone', join(root, '.gridnodeignore'))
  assert.match(refusalOf(root), 'FILE cannot be read')
})

t('selects the files that sbatch sends, and an invalid line prevents submission', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, {
    '.gridnodeignore': '[Ss]ecrets/\n*.py[cod]\n*.csv\n!small.csv\nmy\\ data\nlinked/\n',
    'Secrets/key': '',
    'a.pyc': '',
    'a.py': '',
    'big.csv': '',
    'small.csv': '',
    'my data': '',
    'sub/.gridnodeignore': '*.{pem,key}\n',
    'sub/id.pem': '',
    'sub/secrets': '',
  })
  symlinkSync('sub', join(rig.cwd, 'linked'))
  const refused = await rig.call('slurm/sbatch', '--wrap', 'true')
  assert.ok(refused.code !== 0 && refused.out === '')
  assert.match(refused.err, "sub/.gridnodeignore, line 1: '*.{pem,key}': braces are not expanded")
  put(rig, { 'sub/.gridnodeignore': '*.pem\n' })
  assert.equal((await rig.call('slurm/sbatch', '--wrap', 'true')).code, 0)
  assert.equal(Object.keys(sent(rig)).toSorted(), [
    '.gridnodeignore',
    'a.py',
    'small.csv',
    'sub/.gridnodeignore',
    'sub/secrets',
  ])
})

t(
  'an invalid line added after submission blocks the copy-back of results, with a message, until fixed',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    await rig.call('slurm/sbatch', '--wrap', 'true')
    put(rig, { '.gridnodeignore': './key\n' })
    rig.left = { result: '1' }
    const shown = await rig.call('slurm/squeue')
    assert.equal(shown.code, 0)
    assert.match(shown.err, /cannot copy results back yet: .*line 1: '.\/key'/)
    put(rig, { '.gridnodeignore': '/key\n' })
    await rig.call('slurm/squeue')
    assert.equal(readFileSync(join(rig.cwd, 'result'), 'utf8'), '1')
  },
)
