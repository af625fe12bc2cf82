# The resources that OpenTofu manages from a pod. The variables and the provider are those of Examples/Terraform.

resource "aws_rds_cluster" "orders" {
  cluster_identifier  = "orders"
  engine              = "aurora-postgresql"
  database_name       = "orders"
  master_username     = "master"
  master_password     = var.password
  port                = var.port
  skip_final_snapshot = true
}

resource "aws_rds_cluster_instance" "orders" {
  identifier         = "orders-1"
  cluster_identifier = aws_rds_cluster.orders.id
  engine             = aws_rds_cluster.orders.engine
  instance_class     = "db.t4g.medium"
}

output "endpoints" {
  value = [
    aws_rds_cluster.orders.endpoint,
    aws_rds_cluster.orders.reader_endpoint,
    aws_rds_cluster_instance.orders.endpoint,
  ]
}
