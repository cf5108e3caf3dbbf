// Compares what the scan predicts about appends and modules with what bash does.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { redirectionsOf } from '../../../protocol/rules/jobs/redirections.ts'
import { factsWithoutFiles, scanWithoutFiles } from '../../../protocol/scripts/script-facts.ts'
import {
  namedEnvironmentWarnings,
  siteDirectoryWarnings,
  stepImageWarnings,
  submissionWarnings,
  truncationWarnings,
} from '../../../protocol/scripts/script-warnings.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('facts about a job script')

const jobOf = (text: string) => ({
  script: `#!/bin/bash\nN=$SLURM_ARRAY_TASK_ID\n${text}\n`,
  args: [],
  options: {},
  env: {},
})

function evidenceOf(text: string, path = 't.csv'): 'append' | 'header' | undefined {
  const job = jobOf(text)
  const found = redirectionsOf(factsWithoutFiles(job))(path)
  return found === 'overwrite' ? undefined : found
}

/** Runs tasks one after the other in a new directory, and returns its `t.csv`. */
function tableAfter(ctx: Context, text: string, tasks: readonly string[]): string {
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, 'sub'))
  writeFileSync(join(cwd, 'in'), 'b\na\n')
  for (const task of tasks) {
    const env = { PATH: process.env['PATH'], SLURM_ARRAY_TASK_ID: task, SLURM_SUBMIT_DIR: cwd }
    spawnSync('bash', ['-c', jobOf(text).script], { cwd, env, stdio: 'ignore' })
  }
  assert.ok(existsSync(join(cwd, 't.csv')), text)
  return readFileSync(join(cwd, 't.csv'), 'utf8')
}

/** Returns the way of joining the results of separate tasks that equals a shared directory. */
function joinInBash(ctx: Context, text: string): ReturnType<typeof evidenceOf> {
  const [first, second] = [tableAfter(ctx, text, ['1']), tableAfter(ctx, text, ['2'])]
  const shared = tableAfter(ctx, text, ['1', '2'])
  if (shared === first + second) return 'append'
  const rows = second.slice(second.indexOf('\n') + 1)
  return rows !== '' && shared === first + rows ? 'header' : undefined
}

function compare(ctx: Context, expected: ReturnType<typeof evidenceOf>, texts: readonly string[]) {
  const results = texts.map((text) => ({
    text,
    scan: evidenceOf(text),
    bash: joinInBash(ctx, text),
  }))
  assert.equal(
    results.filter(({ scan, bash }) => scan !== expected || bash !== expected),
    [],
  )
}

const python = (code: string, args = ''): string => `python3 -S - ${args} <<EOF\n${code}\nEOF`

t('[INHERIT-7] an append is found in any form of the shell', (ctx) => {
  compare(ctx, 'append', [
    'echo $N >> t.csv; echo "saved -> t.csv"',
    'O=${O:-t.csv}; echo $N >> $O',
    'echo $N >>t.csv # > t.csv',
    ": <<'OLD'\n#!/bin/sh\nrm t.csv\nOLD\necho $N >>t.csv",
    'add() { echo $N >>"$1"; }; reset() { rm t.csv; }; add t.csv',
    'F=(a t.csv); for f in "${F[@]}"; do echo $N >>$f; done',
    'case add in add) echo $N >>t.csv;; *) echo >t.csv;; esac',
    'cd sub; echo $N >t.csv; cat t.csv >>"$SLURM_SUBMIT_DIR/t.csv"; rm *.csv',
    '{ cd sub; echo $N; } &>>t.csv',
    'echo $N | dd oflag=append conv=notrunc of=t.csv',
    'exec >>t.csv; echo $N',
    'exec 9>>t.csv; echo $N >>$(echo T.CSV | tr A-Z a-z)',
    'exec 3>>t.csv; echo $N >&3',
    'echo $N | tee -a log t.csv',
    'flock t.csv -c "echo $N >>t.csv"',
    'trap "echo $N >>t.csv" EXIT',
    'echo a >>t.csv && echo $N >>t.csv; cp t.csv sub/; grep a t.csv',
    'echo "$(wc -l <t.csv) rows"; echo $N >>t.csv',
    '[ -f t.csv ] || touch t.csv; echo $N >>t.csv',
    'touch t.csv; [ -f t.csv ] || exit 1; echo $N >>t.csv',
    '[ -f in ] && echo $N >>t.csv; echo >$N.csv; echo >$(uname).csv',
  ])
})

t('[INHERIT-7] a header is one line that is written if the file is missing', (ctx) => {
  const headers = [
    '[ -f t.csv ] || echo id >t.csv',
    '[[ ! -s t.csv ]] && printf "%s,%s\\n" a b >>t.csv',
    'if ! test -e t.csv; then head -n 1 in >t.csv; fi',
    'if [ -e t.csv ]; then :; else cat >t.csv <<EOF\nid\nEOF\nfi',
    'for i in 1 2; do [ -f t.csv ] || echo id >t.csv && echo $i >>t.csv; done',
  ]
  compare(
    ctx,
    'header',
    headers.map((text) => `${text}\necho $N >>t.csv`),
  )
})

t('[INHERIT-7] a file that the job also rewrites is not joined', (ctx) => {
  const rewrites = [
    'rm -f t.csv',
    'rm -f ./*.csv',
    'find . -name "*.csv" -delete',
    '>t.csv',
    'step1() { :; }; step2() { rm t.csv; }; step$N',
    'truncate -s 0 t.csv',
    'sort -o t.csv in',
    'uniq in t.csv',
    'sed -i d t.csv',
    'perl -i -pe s/1/x/ t.csv',
    'cp in t.csv',
    'cp in sub/t.csv; cp sub/t.csv .',
    'cp in x; mv x t.csv',
    'mv t.csv old',
    'gzip -f t.csv',
    'dd if=in of=t.csv',
    'tee t.csv <in',
    'awk \'{ print > "t.csv" }\' in',
    '[ -f t.csv ] && rm t.csv',
    '[ -f t.csv ]; echo id >t.csv',
  ]
  compare(ctx, undefined, [
    ...rewrites.map((text) => `${text}\necho $N >>t.csv`),
    'echo ">> t.csv is next"; sort -o t.csv in',
    'sed -n "w t.csv" in; cd sub; echo $N >>t.csv',
  ])
})

t('[INHERIT-7] an append that depends on the file is not joined', (ctx) => {
  compare(ctx, undefined, [
    '[ -f t.csv ] || cat in >>t.csv',
    '[ -f t.csv ] || echo $N >>t.csv',
    '[ -f t.csv ] && exit; cat in >>t.csv',
    '[ -f t.csv ] || new=1; if [ -n "$new" ]; then cat in >>t.csv; fi',
    '[ -f t.csv ] || { echo a >t.csv; echo b >>t.csv; }; echo $N >>t.csv',
    '[ -f t.csv ] || echo -e "a\\nb" >t.csv; echo $N >>t.csv',
    'if [ -f t.csv ]; then echo $N >>t.csv; else echo id >t.csv; fi',
    'if [ ! -f t.csv ]; then echo id >t.csv; else echo $N >>t.csv; fi',
    'grep -q x t.csv || echo x >>t.csv',
    'grep -q x t.csv; if [ $? != 0 ]; then echo x >>t.csv; fi',
    'exec 3>>t.csv; grep -q x t.csv || echo x >&3',
    'n=$(tail -1 t.csv); echo $((n + 1)) >>t.csv',
    'wc -l t.csv >>t.csv',
  ])
})

t('[INHERIT-7] a literal append mode in a program is evidence', (ctx) => {
  compare(ctx, 'append', [
    python('with open("t.csv", "a") as f: f.write("$N\\n")'),
    python('import sys\nprint($N, file=open(sys.argv[1], mode="a"))', 't.csv'),
    python('from pathlib import Path\np = Path(".") / "t.csv"\np.open("a").write("$N\\n")'),
    python('import os\nos.system("echo $N >>t.csv")'),
    'perl -e \'open my $f, ">>", "t.csv" or die; print $f "x\\n"\'',
    'perl -e \'open(F, ">>t.csv"); print F "x\\n"\'',
    'awk \'NR > 1 { print ($1 > 2) >> "t.csv" }\' in',
    'awk -v o=t \'{ printf("%s\\n", $1) >> (o ".csv") }\' in',
  ])
  compare(ctx, 'header', [
    python(`import csv, os
new = not os.path.exists("t.csv")
with open("t.csv", "a") as f:
  w = csv.DictWriter(f, ["id"])
  if new: w.writeheader()
  w.writerow({"id": $N})`),
  ])
  compare(ctx, undefined, [
    python('open("t.csv", "w").close()\nopen("t.csv", "a").write("$N\\n")'),
    python('open("t.csv", "a" if $N > 5 else "w").write("$N\\n")'),
    python('import os\nif not os.path.exists("t.csv"): open("t.csv", "a").write("x\\n")'),
    python('f = open("t.csv", "a")\nif "x" not in open("t.csv").read(): f.write("x\\n")'),
    `rm -f t.csv; ${python('open("t.csv", "a").write("$N\\n")')}`,
    'perl -e \'exit if -e "t.csv"; open(F, ">>t.csv"); print F "x\\n"\'',
  ])
})

t('[INHERIT-7] the modes of libraries are evidence only for streams', () => {
  for (const [text, expected] of [
    [python('d.to_csv("t.csv", mode="a", header=False)'), 'append'],
    [python('d.to_csv(args.out_file, mode="a")', '--out-file t.csv'), 'append'],
    [python('p = "t.csv"\nd.to_csv(p, mode="a", header=not os.path.exists(p))'), 'header'],
    [python('logging.basicConfig(filename="t.csv")'), 'append'],
    [python('h5py.File("t.csv", "a"); tarfile.open("t.csv", "a")'), undefined],
    [python('d.to_hdf("t.csv", mode="a")'), undefined],
    [python('os.chdir(d); open("t.csv", "a")'), undefined],
    [python('# open("t.csv", "a")'), undefined],
    ['Rscript -e \'write.table(d, "t.csv", col.names=FALSE, append=TRUE)\'', 'append'],
    ['Rscript -e \'cat(1, "\\n", file="t.csv", append=T)\'', 'append'],
    ['Rscript -e \'cat("t.csv", file="log", append=TRUE)\'', undefined],
    // R ignores this argument of `write.csv`.
    ['Rscript -e \'write.csv(d, "t.csv", append=TRUE)\'', undefined],
  ] as const) {
    assert.equal([text, evidenceOf(text)], [text, expected])
  }
})

t('[INHERIT-7] evidence applies only to the paths that the script names', () => {
  for (const [text, path, expected] of [
    ['echo >>t.csv', 'sub/t.csv', undefined],
    ['echo >>$TMPDIR/t.csv; echo >>/data/t.csv; cd $TMPDIR; echo >>t.csv', 't.csv', undefined],
    ['echo >>$name.csv; echo >>$SLURM_ARRAY_JOB_ID.csv', 't.csv', undefined],
    ['echo >>$SLURM_ARRAY_JOB_ID.csv', '17.csv', 'append'],
    ['echo >>log-$(date +%F).txt', 'log-2030-01-01.txt', 'append'],
    ['echo >>log-$(date +%F).txt', 'log-1/a.txt', undefined],
    ['echo >>t$((N % 2)); echo >t0', 't1', 'append'],
    ['echo >>t$((N % 2)); echo >t0', 't0', undefined],
    ['rm -r out/$x; echo >>out/$x/log', 'out/a/log', undefined],
    ['mv new out; echo >>out/log', 'out/log', undefined],
    ['mkdir out; mv new out; echo >>out/log', 'out/log', 'append'],
    ['echo >>\'a "b"; ${#1}\\é\'', 'a "b"; ${#1}\\é', 'append'],
    ['for i in {1..900}; do echo >>log$i; done; echo >>t.csv', 't.csv', 'append'],
    [`echo >>t.csv; ${'a b c d;'.repeat(20_000)} rm t.csv`, 't.csv', undefined],
  ] as const) {
    assert.equal(evidenceOf(text, path), expected, `${text.slice(0, 80)}: ${path}`)
  }
})

t('[PLATFORM-1] the required modules are those that bash loads', () => {
  const recorder = 'module() { shift; printf "%s\\n" "$@" >&3; }; export -f module; exec 3>&1 >&2\n'
  for (const text of [
    'for m in gcc/9 fftw; do module load $m; done',
    ": <<'OLD'\nmodule load retired/1\nOLD\nmodule load new",
    'cat <<EOF\nmodule load text\nEOF',
    'echo "first; module load text"; echo "#"; module load a # module load b',
    'use() { module load "$1/$2"; }; unused() { module load b; }; use a 1',
    'step2() { module load a; }; other() { module load b; }; step$((1 + 1))',
    'M=(a/1 b/{2,3}); module load "${M[@]}"',
    'K=gpu; case $K in cpu) module load a;; gpu) module load cuda;; esac',
    'module load gcc/${V:-9}; V=1; V=2; module load a/$V',
    'eval "module load a"; bash -c "module load b"',
    'if false; then module load old; fi; true || module load other',
    'while read m; do module load $m; done <<EOF\na\nb\nEOF',
  ]) {
    const loaded = execFileSync('bash', ['-c', recorder + text], {
      env: { PATH: process.env['PATH'] },
      stdio: ['ignore', 'pipe', 'ignore'],
      encoding: 'utf8',
    })
    assert.equal(
      [text, ...factsWithoutFiles(jobOf(text)).modules, ''],
      [text, ...loaded.split('\n')],
    )
  }
})

t('warnings refer to commands and expansions, not to text', () => {
  for (const [warningsOf, quiet, warned] of [
    [siteDirectoryWarnings, "echo 'in $HOME or ~/a'; WORK=a; ls $WORK", 'ls ${SCRATCH:-a}'],
    [siteDirectoryWarnings, 'ls $LOCAL_SCRATCH', 'ls ~/a'],
    [namedEnvironmentWarnings, 'echo conda activate a', 'E=a; conda activate "$E"'],
    [submissionWarnings, 'echo "done; sbatch next"', 'id=$(time sbatch next)'],
    [stepImageWarnings, 'echo --container-image=a', 'A=(--container-image a); srun "${A[@]}" b'],
  ] as const) {
    const warnings = warningsOf(scanWithoutFiles(jobOf(`${quiet}\n${warned}`)))
    assert.equal([warned, warnings.map(({ line }) => line)], [warned, [4]])
  }
})

t('a scan in the daemon stops at its limits, with a warning', () => {
  const [value, pattern] = [`x=${'a'.repeat(400)}\n`, `${'*a'.repeat(100)}b`]
  for (const text of [
    'a b c d;'.repeat(20_000),
    value + `case $x in ${pattern}) ;; esac\n`.repeat(200),
    value + `[[ $x = ${pattern} ]]\n`.repeat(200),
    `${value}y=\${x//${pattern}/c}`,
    `perl -e '${'"\\'.repeat(5_000)}'`,
  ]) {
    assert.equal(truncationWarnings(scanWithoutFiles(jobOf(text))).length, 1, text.slice(-40))
  }
})
