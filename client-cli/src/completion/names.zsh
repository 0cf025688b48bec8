
_trimaran() {
    # The cluster reports the names of topics and groups.
    local -a names=(${(f)"$(${words[1]} completion zsh -- ${(Q)words[1,CURRENT-1]} 2>/dev/null)"})
    [[ $PREFIX != -* ]] && compadd -a names && return
