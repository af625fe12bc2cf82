// Sets the keepalive times of a connection that the server has accepted.
void borealis_set_keepalive(int client);
