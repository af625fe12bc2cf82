# Resources that depend on the default version. The variables and the provider are those of Examples/Terraform.

data "aws_rds_engine_version" "default" {
  engine = "aurora-postgresql"
}

resource "aws_rds_cluster_parameter_group" "orders" {
  name   = "orders"
  family = data.aws_rds_engine_version.default.parameter_group_family
}

resource "aws_rds_cluster" "orders" {
  cluster_identifier              = "orders"
  engine                          = "aurora-postgresql"
  db_cluster_parameter_group_name = aws_rds_cluster_parameter_group.orders.name
  master_username                 = "master"
  master_password                 = var.password
  skip_final_snapshot             = true
}
