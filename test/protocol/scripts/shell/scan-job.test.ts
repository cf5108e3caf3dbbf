// Tests which paths and commands the scan of a job script reports.

import { assert, suite } from '../../../harness.ts'
import { scanIn, summary } from './scan-fixture.ts'

const files = {
  'in.txt': 'text\n',
  'data/a.fq': '',
  'data/b.fq': '',
  'data/sample A.fq': '',
  'year=2024/p.csv': '',
  'part_1.dat': '',
  'part_x.dat': '',
  samples: 'a one\nb two\n',
  '../ref/g.fa': '',
  '../ref/g.fa.fai': '',
  '../scratch/old/x': '',
  '../bin/tool': '\0',
  '../venv/pyvenv.cfg': '',
  '../venv/bin/activate': 'cat /never/followed',
  '../venv/bin/python': '\0',
  '../.bashrc': 'cat ~/ref; [ -z "$PS1" ] && return; cat /never/followed',
  'vars.sh': 'REF=~/ref; cd data',
  'sub/step': '#!/bin/sh\ncat "$(dirname "$0")/../in.txt" $1 $SEEN/g.fa $HIDDEN/x',
}

const cases: readonly (readonly [script: string, paths: string])[] = [
  [
    'tool data in.txt absent ../up /no/such/file / https://a.example/b',
    'read /no/such/file; read data; read in.txt; read ~/up',
  ],
  [
    'ln -s data/sample\\ A.fq x; tool year=2024/p.csv',
    'read data/sample A.fq; read year=2024/p.csv; write x',
  ],
  [
    'tool --ref=$HOME/ref/g.fa k=in.txt data/a.fq,data/b.fq file:///a/b -I/c/d',
    'read /a/b; read /c/d; read data/a.fq; read data/b.fq; read in.txt; read ~/ref/g.fa',
  ],
  ['tool \\\r\n in.txt # data\r\n', 'read in.txt'],
  ['if [[ $n =~ ^/[0-9]+(/a|b)$ ]]; then (( n = 4 /2 )); fi; case $n in /a/b) ;; esac', ''],
  ["sed '/^a/d' in.txt | awk '/b/ {print}' | grep -o /c/d; echo /e/f >&2", 'read in.txt'],
  ['echo ~/ref/g.fa > list', 'read ~/ref/g.fa?; write list'],
  ['R=~/ref; tool $R/g.fa', 'read ~/ref/g.fa'],
  ['source activate /envs/a; bash -c -l "tool in.txt"', 'read /envs/a; read in.txt'],
  ['n=0; while tool; do tool part_$n.dat; n=$((n+1)); done', 'parent .; read part_1.dat'],
  ['tool $1/in.txt; cd $PBS_O_WORKDIR; tool data', 'enter .; read data'],
  [
    'mpirun -np 4 $SOLVER -in in.txt; $LAUNCH ~/bin/tool; cd sub; srun step',
    'enter sub; read in.txt; run sub/step; run ~/bin/tool',
  ],
  [
    'cat /proc/$PID/stat /tmp/$X; echo "/run/beamOn 10" >m.mac',
    'parent /proc; parent /tmp; write m.mac',
  ],
  ['matlab -batch "cd ~/ref; load g.fa"', 'enter ~/ref?; read ~/ref/g.fa?'],
  ['R=~/ref; echo $R', 'read ~/ref?'],
  ['export R=~/ref', 'read ~/ref?'],
  ['OUT_DIR=~/res; LOG_LEVEL=debug', 'write ~/res'],
  ['if tool; then F=a; else F=b; fi; tool data/$F.fq', 'read data/a.fq; read data/b.fq'],
  ['f() { local x=$1; tool ${x%.txt}.fq; }; f data/a.txt', 'read data/a.fq'],
  [
    'for f in data/?.fq; do tool -o ~/o/$(basename $f .fq); done',
    'parent data; read data/a.fq; read data/b.fq; write ~/o/a; write ~/o/b',
  ],
  ['tool part_$SLURM_ARRAY_TASK_ID.dat', 'parent .; read part_1.dat'],
  ['tool part_$X.dat', 'parent .; read part_1.dat?; read part_x.dat?'],
  ['mkdir -p $SCRATCH/$SLURM_JOB_ID; tool >~/log/$(date +%F)', 'parent ~/log!; parent ~/scratch!'],
  ['tool $TMPDIR/in.txt $UNSET/data; cd $TMPDIR; tool in.txt', ''],
  [
    "S=$(sed -n ${SGE_TASK_ID}p samples | cut -d' ' -f1); tool data/$S.fq",
    'read data/a.fq; read data/b.fq; read samples',
  ],
  [
    'while read s rest; do tool data/$s.fq; done <samples',
    'read data/a.fq; read data/b.fq; read samples',
  ],
  [
    '(cd data; tool a.fq); tool in.txt; pushd ~/ref; tool g.fa; popd; tool b.fq',
    'enter data; enter ~/ref; read data/a.fq; read in.txt; read ~/ref/g.fa',
  ],
  ['D=; [[ $D ]] && cd $D; tool in.txt', 'read in.txt'],
  [
    'cp -r data ~/c; mv in.txt m; tool >>log; dd if=samples of=o.img; tar czf t.tgz -C ~ ref',
    'read data; read in.txt; read log; read samples; read ~/ref; write in.txt; write log; write m; write o.img; write t.tgz; write ~/c',
  ],
  ['export PATH=~/bin:$PATH; srun -n 4 time tool; ls', 'run ~/bin/tool; search ~/bin'],
  [
    '. ~/.bashrc; source ~/venv/bin/activate; python -V',
    'read ~/ref; run ~/.bashrc; run ~/venv/bin/activate; run ~/venv/bin/python',
  ],
  [
    'source vars.sh; tool a.fq $REF/g.fa',
    'enter data; read data/a.fq; read ~/ref/g.fa; run vars.sh',
  ],
  [
    'export SEEN=~/ref; HIDDEN=data; sub/step data/a.fq',
    'read data/a.fq; read in.txt; read ~/ref/g.fa; run sub/step',
  ],
  [
    'bash -c "tool in.txt"; eval "tool data"; cat <<EOF | sh\ntool samples\nEOF',
    'read data; read in.txt; read samples',
  ],
  ['lmp <<EOF\nread_data $HOME/ref/g.fa\nEOF', 'read ~/ref/g.fa?'],
  [
    "parallel -j 2 'tool data/{}.fq' ::: a; echo b | xargs -I% tool data/%.fq",
    'read data/a.fq; read data/b.fq',
  ],
  ["find ~/ref -name '*.fai' -exec tool {} \\;", 'parent ~/ref; read ~/ref/g.fa.fai'],
  [
    '#!/bin/csh\nsetenv R ~/ref\nset n = g\nforeach f ( a b )\n tool data/$f.fq\nend\nif ( -e in.txt ) tool $R/$n.fa',
    'read data/a.fq; read data/b.fq; read in.txt; read ~/ref/g.fa',
  ],
]

const t = suite('the scan of a job script')

for (const [script, paths] of cases) {
  t(`finds the paths used by ${JSON.stringify(script)}`, (ctx) => {
    const home = ctx.tmp()
    const scan = scanIn(home, files, script)
    assert.equal(summary(home, scan).join('; '), paths)
    assert.equal(scan.incomplete, undefined)
  })
}
