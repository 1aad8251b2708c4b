# What zsh offers for each line: `zsh -f complete-in-zsh.zsh <script> <line>…` prints the words, and `==` after each line.
# Completion runs only where there is a terminal; zpty is one. It sources this file, too, with OFFERED in its environment.
if [[ -n $OFFERED ]]; then
  autoload -U compinit
  compinit -u -D
  source $SCRIPT
  # What zsh is about to offer goes through here.
  compadd() {
    # These ask for matches only.
    if [[ ${@[1,(i)(-|--)]} == *-(O|A|D)\ * ]]; then
      builtin compadd "$@"
      return
    fi
    local -a matches
    builtin compadd -A matches "$@"
    print -rl -- $matches >> $OFFERED
    builtin compadd "$@"
  }
  finish() {
    BUFFER=
    zle -I
    print FINISHED
  }
  zle -N finish
  bindkey '^T' finish
  PS1=
  print READY
  return
fi

zmodload zsh/zpty
export OFFERED=$(mktemp) SCRIPT=$1
zpty shell zsh -f -i
zpty -w shell " . ${(q)ZSH_ARGZERO}"
zpty -r shell output '*READY*'
for line in "${@:2}"; do
  : > $OFFERED
  zpty -w -n shell "$line"$'\t\x14'
  zpty -r shell output '*FINISHED*'
  cat $OFFERED
  print '=='
done
zpty -d shell
rm $OFFERED
